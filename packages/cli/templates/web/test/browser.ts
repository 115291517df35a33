/** Runs the application as real processes behind one address, and opens it in Chrome or Chromium. */

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'

/** The time limit of each step. It is generous, because CI machines stall. */
const TIMEOUT_MS = 60_000
const CONSOLE_TOKEN = crypto.randomUUID()

const executablePath =
  process.env.CHROMIUM ??
  [
    chromium.executablePath(),
    '/usr/bin/chromium',
    '/usr/bin/chromium-browser',
    '/usr/bin/google-chrome',
    '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
    'C:\\Program Files\\Google\\Chrome\\Application\\chrome.exe',
  ].find((path) => existsSync(path))

/** The `skip` option of tests that need a browser. */
export const noBrowser: string | false =
  executablePath === undefined && 'no browser found: run "npx playwright-core install chromium", or set CHROMIUM'

const browsers = new WeakMap<TestContext, Promise<Browser>>()

/** Opens a page as a new visitor. An uncaught error in the page fails the test. */
export async function openPage(t: TestContext, url: string, options: BrowserContextOptions = {}): Promise<Page> {
  if (!browsers.has(t)) browsers.set(t, chromium.launch({ executablePath: executablePath! }))
  const browser = await browsers.get(t)!
  const errors: Error[] = []
  t.after(async () => {
    await browser.close()
    assert.deepEqual(errors, [])
  })
  const context = await browser.newContext(options)
  context.setDefaultTimeout(TIMEOUT_MS)
  context.on('weberror', (event) => errors.push(event.error()))
  const page = await context.newPage()
  await page.goto(url)
  return page
}

/** One process of the application. */
export interface AppNode {
  readonly name: string
  /** The address of its console. */
  readonly console: string
  /** All that its processes have printed. */
  readonly output: string
  /** Starts the process with its data folder, and resolves once it is ready. */
  start(): Promise<void>
  /** Sends a signal, by default SIGKILL. @returns the exit status; null if the signal has ended the process */
  kill(signal?: NodeJS.Signals): Promise<number | null>
}

export interface App {
  /** The address of the load balancer. */
  readonly url: string
  readonly nodes: readonly AppNode[]
  /** Returns the node that runs an active entity. */
  nodeOf(type: string, key: string): Promise<AppNode>
}

/** Starts Node with `args` once for each node. All processes end with the test. */
export async function startApp(
  t: TestContext,
  { nodes: count = 1, env = {}, args = ['--import=tsx', 'src/main.ts'] } = {},
): Promise<App> {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-app-'))
  /** The HTTP ports of the ready nodes. */
  const ready = new Set<number>()
  const balancer = await listening(createServer(roundRobin(ready)))
  const url = `http://127.0.0.1:${portOf(balancer)}`
  const ports = await freePorts(3 * count)
  const nodePorts = ports.slice(0, count)
  const httpPorts = ports.slice(count, 2 * count)
  const consolePorts = ports.slice(2 * count)
  const seeds = nodePorts.map((port) => `ws://127.0.0.1:${port}`)

  const nodes = seeds.map((_, i): AppNode => {
    const name = `node-${i + 1}`
    const port = httpPorts[i]!
    const consolePort = consolePorts[i]!
    const settings = {
      NAME: name,
      HOST: '127.0.0.1',
      PORT: `${port}`,
      ORIGIN: url,
      DATA_FOLDER: join(folder, name),
      SEEDS: count > 1 ? seeds.join() : '',
      NODE_PORT: `${nodePorts[i]}`,
      ADVERTISE: '',
      TROUPE_SECRET: 'the secret of this test',
      CONSOLE_PORT: `${consolePort}`,
      CONSOLE_TOKEN,
    }
    let child: ChildProcess | undefined
    let output = ''
    const isRunning = (): boolean => child?.exitCode === null && child.signalCode === null
    return {
      name,
      console: `http://127.0.0.1:${consolePort}`,
      get output() {
        return output
      },
      async start() {
        const earlier = output.length
        child = spawn(process.execPath, args, { env: { ...process.env, ...settings, ...env } })
        for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (chunk) => (output += chunk))
        const untilMs = Date.now() + TIMEOUT_MS
        while (!output.includes('dashboard: ', earlier) || !(await fetch(`${this.console}/readyz`)).ok) {
          assert.ok(isRunning() && Date.now() < untilMs, `${name} did not start:\n${output}`)
          await sleep(100)
        }
        ready.add(port)
      },
      async kill(signal = 'SIGKILL') {
        ready.delete(port)
        if (!isRunning()) return child?.exitCode ?? null
        child!.kill(signal)
        const [status] = await once(child!, 'exit')
        return status
      },
    }
  })
  t.after(async () => {
    balancer.close()
    await Promise.all(nodes.map((node) => node.kill()))
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  })
  await Promise.all(nodes.map((node) => node.start()))

  async function nodeOf(name: string, key: string): Promise<AppNode> {
    if (count === 1) return nodes[0]!
    const { console } = nodes.find((_, i) => ready.has(httpPorts[i]!))!
    const headers = { authorization: `Bearer ${CONSOLE_TOKEN}` }
    const read = async (path: string) => (await fetch(console + path, { headers })).json()
    const entity: { node?: string } = await read(`/entity?${new URLSearchParams({ name, key })}`)
    const members: { uid: string; name: string }[] = await read('/cluster/members')
    const node = nodes.find((node) => members.some(({ uid, name }) => uid === entity.node && name === node.name))
    assert.ok(node, `no node runs ${name}/${key}: ${JSON.stringify(entity)}`)
    return node
  }
  return { url, nodes, nodeOf }
}

/** A load balancer without sticky sessions: each connection goes to the next node. */
function roundRobin(ports: ReadonlySet<number>): (socket: Socket) => void {
  let next = 0
  return (socket) => {
    if (ports.size === 0) return void socket.destroy()
    const port = [...ports][next % ports.size]!
    next++
    const upstream = connect(port, '127.0.0.1')
    // Tests break connections on purpose, so an error only closes both sockets.
    pipeline(socket, upstream, socket, () => {
      socket.destroy()
      upstream.destroy()
    })
  }
}

async function freePorts(count: number): Promise<number[]> {
  const servers = await Promise.all(Array.from({ length: count }, () => listening(createServer())))
  const ports = servers.map(portOf)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports
}

async function listening(server: Server): Promise<Server> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}

function portOf(server: Server): number {
  return (server.address() as AddressInfo).port
}
