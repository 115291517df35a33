import type { ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@troupe/test-tools/free-port'
import { type RunOptions, rotated } from '../bench.ts'
import { bundle } from '../bundle.ts'
import { killAll, spawnServer, start } from '../replication/processes.ts'

const IN_FLIGHT = 64
/** Rows of 100 bytes for each key. */
const ROWS = 1_000

/** The samples of each figure. */
type Figures = Record<string, number[]>

/** The routes of `http-main.ts` and `worker.js`, and the pattern of a correct answer. */
const WORKLOADS = { add: /^\d+$/, change: /^\d+$/, read: /^.{100}$/ } as const

/** Measures one node and workerd in turns, both with a disk and behind HTTP. */
export function besideWorkerd({ rounds, quick }: RunOptions): Promise<Record<'now' | 'workerd', Figures>> {
  return withNode(async (port, dir, servers) => {
    const ports = { now: port, workerd: await startWorkerd(dir, servers) }
    const columns = (['now', 'workerd'] as const).filter((column) => ports[column] !== null)
    const figures: Record<'now' | 'workerd', Figures> = { now: {}, workerd: {} }
    const keys = quick ? 4 : 256
    for (const column of columns)
      await load(ports[column]!, 4, /^\d+$/, (i) => (i < keys ? `/fill/rows-${i}/${ROWS}` : null))
    // Round -1 warms up.
    for (let round = quick ? 0 : -1; round < rounds; round++)
      for (const [name, answer] of Object.entries(WORKLOADS)) {
        const rates = new Map<string, number>()
        for (const column of rotated(columns, round + 1)) {
          const endMs = performance.now() + (quick ? 50 : round < 0 ? 4_000 : 2_000)
          const pathOf = (i: number): string | null =>
            i < IN_FLIGHT || performance.now() < endMs
              ? `/${name}/${name === 'add' ? 'small' : 'rows'}-${i % keys}/${1 + ((i * 7) % ROWS)}`
              : null
          rates.set(column, await load(ports[column]!, IN_FLIGHT, answer, pathOf))
          if (round >= 0) add(figures[column], `${name}OverHttpPerSecond`, rates.get(column)!)
        }
        if (round >= 0 && rates.has('workerd'))
          add(figures.now, `${name}VsWorkerd`, rates.get('now')! / rates.get('workerd')!)
      }
    return figures
  })
}

/** Measures saved increments in turns: through a bare route, through both functions of `httpHandler`, and in workerd. */
export function throughHandler(options: RunOptions): Promise<Record<'now' | 'workerd' | 'before', Figures>> {
  const { before } = options.extra
  return withNode((keyedPort) =>
    before === undefined
      ? handlerRounds(options, keyedPort, null)
      : withNode((port) => handlerRounds(options, keyedPort, port), before),
  )
}

/**
 * @param keyedPort that of the node for the requests with a key, whose rows would slow down the other requests
 * @param beforePort that of the node of another commit, whose handler takes its turns too
 */
function handlerRounds(
  { rounds, quick }: RunOptions,
  keyedPort: number,
  beforePort: number | null,
): ReturnType<typeof throughHandler> {
  return withNode(async (port, dir, servers) => {
    const workerd = await startWorkerd(dir, servers)
    const ways = [
      { name: 'bareGet', port, pathOf: (key: string) => `/add/${key}/1` },
      { name: 'bare', port, pathOf: (key: string) => `/add/${key}` },
      ...Object.entries({ handler: 'troupe', fetch: 'fetch' }).flatMap(([name, prefix]) => {
        const pathOf = (key: string): string => `/${prefix}/entities/document/${key}/add`
        return [
          { name, port, pathOf },
          ...(beforePort === null ? [] : [{ name: `${name}Before`, port: beforePort, pathOf }]),
        ]
      }),
      { name: 'keyed', port: keyedPort, pathOf: (key: string) => `/troupe/entities/document/${key}/add` },
      ...(workerd === null ? [] : [{ name: 'workerd', port: workerd, pathOf: (key: string) => `/add/${key}/1` }]),
    ]
    const figures: Record<'now' | 'workerd' | 'before', Figures> = { now: {}, workerd: {}, before: {} }
    // Round -1 warms up.
    for (let round = quick ? 0 : -1; round < rounds; round++) {
      const rates: Record<string, number> = {}
      for (const { name, port, pathOf } of rotated(ways, round + 1)) {
        const endMs = performance.now() + (quick ? 50 : round < 0 ? 4_000 : 2_000)
        const next = (i: number): string | null =>
          i < IN_FLIGHT || performance.now() < endMs ? pathOf(`small-${i % 256}`) : null
        // A GET costs a server less than a POST with a token and a body.
        const isGet = name === 'bareGet' || name === 'workerd'
        rates[name] = await load(
          port,
          IN_FLIGHT,
          WORKLOADS.add,
          next,
          isGet ? getOf : name === 'keyed' ? keyedPostOf : postOf,
        )
      }
      if (round < 0) continue
      for (const name of ['bareGet', 'bare']) add(figures.now, `${name}PerSecond`, rates[name]!)
      for (const name of ['handler', 'fetch']) {
        add(figures.now, `${name}PerSecond`, rates[name]!)
        if (beforePort !== null) add(figures.before, `${name}PerSecond`, rates[`${name}Before`]!)
        add(figures.now, `${name}VsBare`, rates[name]! / rates.bare!)
        add(figures.now, `${name}VsBareGet`, rates[name]! / rates.bareGet!)
        if (workerd !== null) add(figures.now, `${name}VsWorkerd`, rates[name]! / rates.workerd!)
      }
      add(figures.now, 'keyedPerSecond', rates.keyed!)
      add(figures.now, 'keyedVsBare', rates.keyed! / rates.bare!)
      if (workerd !== null) add(figures.workerd, 'handlerPerSecond', rates.workerd!)
    }
    return figures
  })
}

/** Measures sequential appends and pages in turns, in an entity with 1,000,000 rows and in entities with 100. */
export function manyRows({ rounds, quick }: RunOptions): Promise<Record<'now', Figures>> {
  return withNode(async (port) => {
    const many = quick ? 2_000 : 1_000_000
    const count = quick ? 10 : 1_000
    const figures: Figures = {}
    await load(port, 4, /^\d+$/, (i) => (i < many / ROWS ? `/fill/many/${ROWS}` : null))
    for (let round = quick ? 0 : -1; round < rounds; round++) {
      // An entity with few rows gets 50 appends, so that it stays small.
      const fewOf = (i: number): string => `few-${round}-${Math.floor(i / 50)}`
      await load(port, 1, /^100$/, (i) => (50 * i < count ? `/fill/${fewOf(50 * i)}/100` : null))
      for (const name of ['page', 'append']) {
        const us = new Map<number, number>()
        for (const rows of rotated([100, many], round + 1)) {
          const pathOf = (i: number): string | null =>
            i < count ? `/${name}/${rows === many ? 'many' : fewOf(i)}/${51 + ((i * 7_919) % (rows - 50))}` : null
          us.set(rows, 1e6 / (await load(port, 1, name === 'page' ? /^50$/ : /^\d+$/, pathOf)))
        }
        if (round < 0) continue
        add(figures, `${name}FewRowsUs`, us.get(100)!)
        add(figures, `${name}ManyRowsUs`, us.get(many)!)
        add(figures, `${name}ManyVsFew`, us.get(many)! / us.get(100)!)
      }
    }
    return { now: figures }
  })
}

function add(figures: Figures, name: string, sample: number): void {
  figures[name] = [...(figures[name] ?? []), sample]
}

async function withNode<T>(
  work: (port: number, dir: string, servers: ChildProcess[]) => Promise<T>,
  commit?: string,
): Promise<T> {
  const { dir, remove } = await bundle('entities/http-main.ts', commit)
  const servers: ChildProcess[] = []
  try {
    const port = await freePort()
    mkdirSync(join(dir, 'troupe'))
    servers.push(await start(join(dir, 'http-main.js'), String(port), join(dir, 'troupe')))
    return await work(port, dir, servers)
  } finally {
    await killAll(servers)
    remove()
  }
}

/** @returns its port; null if it is not installed */
async function startWorkerd(dir: string, servers: ChildProcess[]): Promise<number | null> {
  const require = createRequire(new URL('../dist/workerd/', import.meta.url))
  let program: string
  try {
    program = (require('workerd') as { readonly default: string }).default
  } catch {
    console.error('workerd is skipped: run `npm install --prefix bench/dist/workerd workerd`')
    return null
  }
  const port = await freePort()
  mkdirSync(join(dir, 'workerd'))
  copyFileSync(new URL('worker.js', import.meta.url), join(dir, 'worker.js'))
  writeFileSync(
    join(dir, 'config.capnp'),
    `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")],
      services = [
        (name = "disk", disk = (path = "workerd", writable = true)),
        (name = "main", worker = (
          compatibilityDate = "2026-01-01",
          modules = [(name = "worker.js", esModule = embed "worker.js")],
          bindings = [(name = "DOCUMENTS", durableObjectNamespace = "Document")],
          durableObjectNamespaces = [(className = "Document", uniqueKey = "documents", enableSql = true, preventEviction = true)],
          durableObjectStorage = (localDisk = "disk"))),
      ]);`,
  )
  const server = spawnServer(program, ['serve', 'config.capnp'], { cwd: dir })
  servers.push(server)
  for (; server.exitCode === null; await sleep(20)) {
    const isListening = await load(port, 1, /./, () => null).then(
      () => true,
      () => false,
    )
    if (isListening) return port
  }
  throw new Error(`workerd has ended with status ${server.exitCode}`)
}

function getOf(path: string): string {
  return `GET ${path} HTTP/1.1\r\nHost: bench\r\n\r\n`
}

function postOf(path: string, moreHeaders = ''): string {
  const headers = 'Host: bench\r\nAuthorization: Bearer bench\r\nContent-Type: application/json\r\nContent-Length: 1'
  return `POST ${path} HTTP/1.1\r\n${headers}\r\n${moreHeaders}\r\n1`
}

/** A request as the typed client sends it. */
function keyedPostOf(path: string): string {
  return postOf(path, `Idempotency-Key: "troupe-auto-${randomUUID()}"\r\n`)
}

/**
 * Sends requests over plain sockets, because an HTTP client would need as much CPU time as the servers.
 *
 * @param pathOf the path of request number `i`; null ends the load
 * @returns requests per second. Rejects if an answer does not match
 */
async function load(
  port: number,
  inFlight: number,
  answer: RegExp,
  pathOf: (i: number) => string | null,
  requestOf: (path: string) => string = getOf,
): Promise<number> {
  const sockets = Array.from({ length: inFlight }, () => connect({ port, host: '127.0.0.1', noDelay: true }))
  await Promise.all(sockets.map((socket) => once(socket, 'connect')))
  const startMs = performance.now()
  let sent = 0
  let done = 0
  const finished = sockets.map(
    (socket) =>
      new Promise<void>((resolve, reject) => {
        let received = ''
        const send = (): void => {
          const path = pathOf(sent++)
          if (path === null) resolve()
          else socket.write(requestOf(path))
        }
        socket.on('error', reject).on('close', () => reject(new Error(`port ${port} closed a connection`)))
        socket.setEncoding('latin1').on('data', (text: string) => {
          received += text
          const [head, body] = received.split('\r\n\r\n')
          if (body === undefined || body.length < Number(/content-length: (\d+)/i.exec(head!)?.[1])) return
          if (!head!.startsWith('HTTP/1.1 200') || !answer.test(body)) reject(new Error(`wrong answer: ${received}`))
          received = ''
          done++
          send()
        })
        send()
      }),
  )
  try {
    await Promise.all(finished)
    return (1_000 * done) / (performance.now() - startMs)
  } finally {
    for (const socket of sockets) socket.destroy()
  }
}
