import { type ChildProcess, fork, type SpawnOptions, spawn } from 'node:child_process'
import { once } from 'node:events'

/** Starts a program in a process. Resolves when it is ready. */
export async function start(program: string, ...args: readonly string[]): Promise<ChildProcess> {
  // `execArgv: []` removes the loader for TypeScript.
  const child = fork(program, args, { execArgv: [] })
  endWithThis(child)
  await answerOf(child)
  return child
}

/** Starts a process that runs `member` of a contestant. */
export function forkMember(name: string, options: object): Promise<ChildProcess> {
  return start(process.argv[1]!, 'member', name, JSON.stringify(options))
}

/** Starts another program as a server. Its errors are printed. */
export function spawnServer(command: string, args: readonly string[], options: SpawnOptions = {}): ChildProcess {
  const child = spawn(command, args, { ...options, stdio: ['ignore', 'ignore', 'inherit'] })
  endWithThis(child)
  return child
}

/** Returns the next message of a process. @throws {Error} if it ends before */
export async function answerOf<T>(child: ChildProcess): Promise<T> {
  const over = new AbortController()
  const ended = once(child, 'exit', over).then(([status, signal]) => {
    throw new Error(`${child.spawnargs.slice(1).join(' ')} has ended: ${signal ?? `status ${status}`}`)
  })
  try {
    const [answer] = await Promise.race([once(child, 'message', over), ended])
    return answer
  } finally {
    ended.catch(() => {})
    over.abort()
  }
}

/** Kills the processes, and resolves when all have ended. */
export async function killAll(servers: readonly ChildProcess[]): Promise<void> {
  const running = servers.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null)
  const ended = running.map((server) => once(server, 'exit'))
  for (const server of running) server.kill('SIGKILL')
  await Promise.all(ended)
}

const children = new Set<ChildProcess>()
process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL')
})

function endWithThis(child: ChildProcess): void {
  children.add(child)
  child.once('exit', () => children.delete(child))
}
