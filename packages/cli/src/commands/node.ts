import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { serveConsole } from '@troupe/console'
import { type ActorSystem, alwaysRestart, createSystem, TroupeError } from '@troupe/core'
import { webSocketTransport } from '@troupe/transport-ws'
import { CALLED_WRONGLY, CommandError, DONE, FAILED, type Terminal } from '../terminal.ts'
import { importFile } from '../typescript.ts'

export interface NodeCommandOptions {
  readonly name?: string
  /** `PORT` or `HOST:PORT`, as in `console`. */
  readonly listen: string
  readonly advertise?: string
  /** Separated by commas. */
  readonly seeds?: string
  readonly minMembers: string
  readonly console: string
  readonly token?: string
  readonly allowActions?: boolean
  readonly json?: boolean
}

/** The export of a node's file. It spawns and registers the actors of the node. */
type Start = (system: ActorSystem) => unknown

/** `troupe node [FILE]`: a node of a cluster, until it is stopped. */
export async function node(file: string | undefined, options: NodeCommandOptions, terminal: Terminal): Promise<number> {
  const start = file === undefined ? () => {} : await startOf(file, terminal.folder)
  const system = await understood(() => createSystem(systemOptions(options, terminal.env)))
  try {
    const token = options.token ?? terminal.env.TROUPE_TOKEN
    const { url } = await understood(() =>
      serveConsole(system, {
        ...endpoint('console', options.console),
        ...(token && { token }),
        allowActions: options.allowActions === true,
      }),
    )
    await start(system)
    const { name, address } = system
    if (options.json) terminal.out(JSON.stringify({ name, address, console: url }))
    else terminal.out(`${name} listens on ${address}\ndashboard: ${url}`)
    // A signal, `troupe drain` and its cluster can stop it.
    await new Promise<void>((resolve) => system.onStop('before-stop', 'command', resolve))
    return DONE
  } finally {
    await system.stop()
  }
}

async function startOf(file: string, folder: string): Promise<Start> {
  const path = resolve(folder, file)
  if (!existsSync(path)) throw new CommandError(`There is no file ${file}.`, CALLED_WRONGLY)
  const { start } = await importFile(path)
  if (typeof start === 'function') return start as Start
  throw new CommandError(
    `${file} must export what starts its actors: export function start(system) { ... }. Run a program that creates its own system with Node.`,
    CALLED_WRONGLY,
  )
}

function systemOptions(
  { name, listen, advertise, seeds, minMembers }: NodeCommandOptions,
  env: Terminal['env'],
): Parameters<typeof createSystem>[0] {
  return {
    name: name ?? env.HOSTNAME ?? 'node',
    transport: webSocketTransport({ ...endpoint('listen', listen), ...(advertise !== undefined && { advertise }) }),
    seeds: (seeds ?? env.TROUPE_SEEDS ?? '').split(',').flatMap((seed) => addressOf(seed.trim())),
    membership: { minMembers: count('min-members', minMembers) },
    ...(env.TROUPE_SECRET && { secret: env.TROUPE_SECRET.split(',') }),
    supervise: alwaysRestart,
    stopOnSignals: true,
    exitWhenDown: true,
  }
}

/** @returns nothing for an empty text */
function addressOf(seed: string): readonly string[] {
  if (seed === '') return []
  const address = seed.includes('://') ? seed : `ws://${seed}`
  if (URL.canParse(address)) return [address]
  throw new CommandError(`A seed is an address as ws://10.0.0.5:7001, not ${seed}`, CALLED_WRONGLY)
}

function endpoint(option: string, text: string): { readonly port: number; readonly host?: string } {
  const [, ipv6, host = ipv6, port] = /^(?:\[(.+)\]:|([^:]+):)?(\d{1,5})$/.exec(text) ?? []
  if (port === undefined || Number(port) > 65_535)
    throw new CommandError(`--${option} is a port, or a host and a port as 0.0.0.0:7001, not ${text}`, CALLED_WRONGLY)
  return { port: Number(port), ...(host !== undefined && { host }) }
}

function count(option: string, text: string): number {
  if (/^[1-9]\d{0,3}$/.test(text)) return Number(text)
  throw new CommandError(`--${option} is a number from 1, not ${text}`, CALLED_WRONGLY)
}

/** Errors of options and ports say all there is to say: nobody needs their stacks. */
async function understood<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    if (error instanceof TroupeError) throw new CommandError(error.message, CALLED_WRONGLY)
    if (error instanceof Error && 'syscall' in error) throw new CommandError(error.message, FAILED)
    throw error
  }
}
