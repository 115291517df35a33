// [slow] [real time] [release]
// Follows the tutorial as its reader does. docs.test.ts checks its types, and guides.test.ts runs each `try.ts` of the second part.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { ClusterView } from '@troupe/console/internal'
import { freePort } from '@troupe/test-tools/free-port'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { codeOf, type Files, projectOf } from '@troupe/test-tools/page-code'
import test, { type ExecutionContext } from 'ava'

const root = fileURLToPath(new URL('../..', import.meta.url))
const run = promisify(execFile)

const first = codeOf('docs/tutorial.md')
const second = codeOf('docs/tutorial-entities.md')

test.serial('each step of the first part prints what it says it prints', async (t) => {
  t.timeout(300_000)
  const cwd = projectOf(t, {})
  const ports = await Promise.all([1, 2, 3].map(freePort))
  const onFreePorts = (text: string) => text.replace(/\b700(\d)\b/g, (_, n) => String(ports[n - 1]))
  const steps = first.programs.map((files) => Object.entries(files).map(([name, code]) => [name, onFreePorts(code)]))
  /** Saves the next `try.ts`, and the files before it. */
  const nextStep = (): void => {
    for (const [name, code] of steps.shift()!) writeFileSync(join(cwd, name!), code!)
  }
  const tried = async (...args: string[]) =>
    (await run(process.execPath, [...nodeOptions, 'program.ts', ...args], { cwd })).stdout
  const promises = first.programs.map((files) => files['program.ts']!.match(/(?<=\/\/ → ).*\n/g)?.join(''))
  const checkOutput = async () => t.is(await tried(), onFreePorts(promises.shift()!))
  const serve = async (port: number) => {
    const server = start(t, cwd, 'server.ts', String(port))
    await server.until('listening')
    return server
  }

  // The actor, and its supervision.
  for (const _ of [1, 2]) {
    nextStep()
    await checkOutput()
  }

  // The second process.
  nextStep()
  let servers = [await serve(ports[0]!)]
  await checkOutput()

  // The balancer. A missed ticket would end the program.
  nextStep()
  servers.push(await serve(ports[1]!), await serve(ports[2]!))
  const rush = start(t, cwd, 'rush.ts')
  for (const port of ports) await rush.until(`printed by server-${port}`)
  await servers[1]!.kill()
  for (const port of [ports[0], ports[2], ports[0], ports[2]]) await rush.until(`printed by server-${port}`)
  servers[1] = await serve(ports[1]!)
  await rush.until(`printed by server-${ports[1]}`)
  await rush.kill()

  // The cache.
  await checkOutput()

  // The replicas.
  nextStep()
  const restartAll = async () => {
    await Promise.all(servers.map((server) => server.kill()))
    servers = await Promise.all(ports.map(serve))
  }
  const [sold, taken] = first.text.match(/(?<=^npx tsx try\.ts \w+ +# ).+?(?=-7001|$)/gm)!
  await restartAll()
  t.true((await tried('ada')).startsWith(sold!))
  await servers[0]!.kill()
  t.is(await tried('bob'), `${taken}\n`)
  await restartAll()
  t.is(await tried('bob'), `${taken}\n`)
  t.deepEqual(steps, [])
})

test.serial('the AVA tests of the first part pass, and the drills print their figures', async (t) => {
  const output = await ava(t, first.files)

  t.regex(output, /^ {2}3 tests passed$/m)
  const figures = /\d+ requests, .+/g
  t.deepEqual(output.match(figures), first.text.match(figures))
})

test.serial('the drill of a crash fails with two replicas', async (t) => {
  const files = { ...first.files, 'serve.ts': first.files['serve.ts']!.replace('copies: 3', 'copies: 2') }

  t.regex(await ava(t, files, '--match=*crash'), /^ {2}- +failed: \d+,$.*1 test failed/ms)
})

test.serial('the crash test of the second part passes, and fails without disks', async (t) => {
  const withoutDisks = second.files['seat.test.ts']!.replace('store(system, { disk: node.disk })', '')
  const files = { ...second.files, 'ava.config.js': first.files['ava.config.js']!, 'diskless.test.ts': withoutDisks }

  const output = await ava(t, files)

  t.regex(output, /✔ seat › /)
  t.regex(output, /✘ \[fail\]: diskless › .*Value is not `false`/s)
})

test.serial('the three nodes of the second part answer its requests while one is killed', async (t) => {
  t.timeout(300_000)
  const cwd = projectOf(t, second.files)
  const section = second.text.slice(second.text.indexOf('## Run three nodes'))
  const ports = new Map<string, number>()
  for (const port of new Set(section.match(/\b(?:700|808)\d\b/g))) ports.set(port, await freePort())
  const commands = section.replace(/\b(?:700|808)\d\b/g, (port) => String(ports.get(port)))
  const SEEDS = /^export SEEDS=(\S+)$/m.exec(commands)![1]

  const nodes = [...commands.matchAll(/^PORT=(\d+) NODE_PORT=(\d+) node \S+ main\.ts &$/gm)].map(
    ([, PORT, NODE_PORT]) => {
      const env = { ...process.env, SEEDS, PORT, NODE_PORT, TROUPE_SECRET: 'a secret of this test' }
      const node = spawn(process.execPath, [...nodeOptions, 'main.ts'], {
        cwd,
        env,
        stdio: ['ignore', 'pipe', 'ignore'],
      })
      const ended = once(node, 'close')
      t.teardown(async () => {
        node.kill('SIGKILL')
        await ended
      })
      return node
    },
  )
  const banners = await Promise.all(nodes.map(({ stdout }) => once(stdout, 'data')))
  // Two nodes form the cluster, so the third may get its replicas a moment later. A reader types more slowly than that.
  await untilReplicated(/^dashboard: (\S+)\/\?token=/m.exec(String(banners[0]))![1]!, nodes.length)

  t.plan(3)
  for (const [line, url, answer] of commands.matchAll(/^curl -X POST localhost(\S+) +# (.+)$|^kill -9 %1$/gm)) {
    if (line.startsWith('kill')) nodes[0]!.kill('SIGKILL')
    else t.is(await (await fetch(`http://127.0.0.1${url}`, { method: 'POST' })).text(), `${answer}\n`)
  }
})

/** Resolves when each shard has that many complete replicas. */
async function untilReplicated(dashboard: string, replicas: number): Promise<void> {
  for (;;) {
    const { nodes } = (await (await fetch(`${dashboard}/statusz`)).json()) as ClusterView
    const statuses = nodes.flatMap(({ parts }) =>
      parts.flatMap((part) => (part.kind === 'keyspace' ? [part.status] : [])),
    )
    const isComplete = statuses.every(
      ({ shards, missing }) =>
        missing === 0 && shards.length > 0 && shards.every(({ copies }) => copies.length === replicas),
    )
    if (statuses.length === replicas && isComplete) return
    await sleep(100)
  }
}

/** Starts a program that runs until it is killed. */
function start(t: ExecutionContext, cwd: string, ...args: string[]) {
  const child = spawn(process.execPath, [...nodeOptions, ...args], { cwd, stdio: ['ignore', 'pipe', 'ignore'] })
  const ended = once(child, 'close')
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL')
    await ended
  }
  t.teardown(kill)
  return {
    kill,
    /** Reads on to the next line that has this text. */
    async until(text: string): Promise<void> {
      for (;;) {
        const { done, value } = await lines.next()
        if (done) throw new Error(`${args.join(' ')} has ended before it printed "${text}"`)
        if (value.includes(text)) return
      }
    },
  }
}

/** @returns the output of AVA in a new project, also if a test fails */
async function ava(t: ExecutionContext, files: Files, ...args: string[]): Promise<string> {
  t.timeout(300_000)
  const cli = join(root, 'node_modules', 'ava', 'entrypoints', 'cli.js')
  const env = { ...process.env, NODE_OPTIONS: '--conditions=@troupe/source', FORCE_COLOR: '0' }
  const options = { cwd: projectOf(t, files), env }
  const { stdout } = await run(process.execPath, [cli, ...args], options).catch((failure) => failure)
  return stdout
}
