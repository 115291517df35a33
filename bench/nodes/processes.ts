import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { PostgresServer } from '../../scripts/testing/postgres-server.ts'
import { type Commands, type Figures, IDLE_MS, SETTLE_MS, sum } from './work.ts'

/**
 * Runs the steps of `simulate` with real processes, WebSockets and PostgreSQL, and without a singleton.
 *
 * @param program the bundled `node-main.js`
 * @param quick skips the wait for idle links to close
 * @throws {Error} if a change is lost or doubled, or a process ends
 */
export async function runProcesses(program: string, size: number, quick: boolean): Promise<Figures> {
  const server = await PostgresServer.start()
  const running = new Map<string, ChildProcess>()
  const start = async (name: string): Promise<void> => {
    const child = fork(program, [name, server.url], { execArgv: [] })
    running.set(name, child)
    await answerOf(child)
  }
  const run = <C extends keyof Commands>(child: ChildProcess, command: C): ReturnType<Commands[C]> => {
    child.send(command)
    return answerOf(child) as ReturnType<Commands[C]>
  }
  const everyone = (): readonly ChildProcess[] => [...running.values()]
  let added = 0
  const timedAdd = async (): Promise<number> => {
    const startMs = performance.now()
    const counts = await Promise.all(everyone().map((child) => run(child, 'add')))
    added += sum(counts)
    return performance.now() - startMs
  }
  try {
    await Promise.all(Array.from({ length: size }, (_, i) => start(`n${i}`)))
    const startMs = await timedAdd()
    await sleep(quick ? 1_000 : SETTLE_MS)
    await Promise.all(everyone().map((child) => run(child, 'counts')))
    const seconds = quick ? 1 : IDLE_MS / 1_000
    await sleep(1_000 * seconds)
    const counts = await Promise.all(everyone().map((child) => run(child, 'counts')))
    const rate = (field: keyof (typeof counts)[0]): number => sum(counts.map((one) => one[field])) / size / seconds

    const hosts = new Set(await run(everyone()[0]!, 'where'))
    const victims = [...hosts].slice(0, Math.ceil(size / 10))
    for (const name of victims) {
      running.get(name)!.kill('SIGKILL')
      running.delete(name)
    }
    const failoverMs = await timedAdd()
    await Promise.all(victims.map(start))
    const joinMs = await timedAdd()

    const last = everyone().at(-1)!
    const total = sum(await run(last, 'get'))
    if (total !== added) throw new Error(`${added} increments were acknowledged, but the counters have ${total}`)
    await sleep(1_000)
    const listed = await run(last, 'listed')
    if (listed !== size) throw new Error(`the status lists ${listed} of ${size} nodes`)
    return {
      nodes: size,
      messages: rate('frames'),
      queries: rate('queries'),
      rows: rate('rows'),
      mostMessages: Math.max(...counts.map(({ frames }) => frames)) / seconds,
      links: Math.max(...counts.map(({ links }) => links)),
      hosts: hosts.size,
      startMs,
      failoverMs,
      joinMs,
    }
  } finally {
    for (const child of running.values()) child.kill('SIGKILL')
    await server.stop()
  }
}

async function answerOf(child: ChildProcess): Promise<unknown> {
  const abort = new AbortController()
  const ended = once(child, 'exit', abort).then(() => Promise.reject(new Error('a node has ended')))
  const [answer] = await Promise.race([once(child, 'message', abort), ended]).finally(() => abort.abort())
  return answer
}
