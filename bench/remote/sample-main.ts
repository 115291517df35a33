/**
 * The processes of a sample. `RUNTIME full|quick WORKLOAD...` starts the server, and prints a line of JSON for each
 * workload or for `idle`. `serve RUNTIME` is the server.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import type { Runtime } from './runtime.ts'
import { ownCpu, Sampler } from './sample.ts'
import type { WorkloadName } from './workloads.ts'

/** Dynamic imports, so that a process has the code of one runtime only. */
const LOADERS: Record<string, () => Promise<{ readonly runtime: Runtime }>> = {
  troupe: () => import('./runtimes/troupe.ts'),
  nats: () => import('./runtimes/nats.ts'),
  raw: () => import('./runtimes/raw.ts'),
  ceiling: () => import('./runtimes/ceiling.ts'),
  comedy: () => import('./runtimes/comedy.ts'),
}

async function load(name: string): Promise<Runtime> {
  const { runtime } = await LOADERS[name]!()
  return runtime
}

const [runtimeName, size, ...names] = process.argv.slice(2)
if (runtimeName === 'serve') await serve(size!)
else await sampleAll(runtimeName!, size === 'quick')

async function serve(name: string): Promise<void> {
  const runtime = await load(name)
  process.on('message', (what) => process.send!(what === 'cpu' ? ownCpu() : usedBytes()))
  process.on('disconnect', () => process.exit(0))
  process.send!(await runtime.serve!())
}

async function sampleAll(name: string, quick: boolean): Promise<void> {
  const runtime = await load(name)
  const server =
    runtime.serve === undefined ? null : fork(process.argv[1]!, ['serve', name], { execArgv: ['--expose-gc'] })
  const address = server === null ? '' : String((await once(server, 'message'))[0])
  const client = await runtime.connect(address)
  const sampler = new Sampler(client, client.serverCpu ?? (() => ask(server!, 'cpu')))
  for (const workload of names) {
    const found =
      workload !== 'idle'
        ? { measured: await sampler.sample(workload as WorkloadName, quick) }
        : { idle: runtime.idle === undefined ? null : await idle(runtime.idle, address, server!, quick ? 20 : 500) }
    console.log(JSON.stringify({ name: workload, ...found }))
  }
  server?.disconnect()
  // A runtime may keep timers or processes of its own.
  process.exit(0)
}

/** Measures the memory that one more connection costs the server. */
async function idle(
  open: (address: string) => Promise<void>,
  address: string,
  server: ChildProcess,
  connections: number,
) {
  // The first connection may load modules.
  await open(address)
  const before = await ask(server, 'bytes')
  for (let i = 0; i < connections; i++) await open(address)
  const after = await ask(server, 'bytes')
  return { connections, bytes: (after - before) / connections }
}

async function ask(server: ChildProcess, what: 'cpu' | 'bytes'): Promise<number> {
  const answer = once(server, 'message')
  server.send(what)
  return Number((await answer)[0])
}

function usedBytes(): number {
  const collect = (globalThis as { gc?: () => void }).gc!
  // The second run collects what finalizers have released.
  collect()
  collect()
  const { heapUsed, external } = process.memoryUsage()
  return heapUsed + external
}
