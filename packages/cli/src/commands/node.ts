import { existsSync } from 'node:fs'
import { hostname } from 'node:os'
import { resolve } from 'node:path'
import { type ActorSystem, type CreateSystemOptions, type Transport, TroupeError } from '@troupe/core'
import { launch, listOf, secretOf } from '@troupe/server/internal'
import { webSocketTransport } from '@troupe/transport-ws'
import { flushed } from '../process-terminal.ts'
import { CALLED_WRONGLY, CommandError, DONE, FAILED, type Terminal } from '../terminal.ts'
import { importFile } from '../typescript.ts'

export interface NodeCommandOptions {
  readonly name?: string
  /** `PORT` or `HOST:PORT`, as in `console`. */
  readonly listen: string
  readonly advertise?: string
  /** Separated by commas or white space. */
  readonly seeds?: string
  readonly minMembers?: string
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
  const token = options.token ?? terminal.env.TROUPE_TOKEN
  const system = await launch({
    system: systemOptions(options, terminal.env),
    prepare: flushOnStop,
    console: {
      ...endpoint('console', options.console),
      ...(token && { token }),
      allowActions: options.allowActions === true,
    },
    start: async (system, { url, link }) => {
      await start(system)
      const { name, address } = system
      if (options.json) terminal.out(JSON.stringify({ name, address, console: url }))
      else terminal.out(`${name} listens on ${address}\ndashboard: ${link}`)
    },
    explain: withoutStack,
  })
  try {
    // A signal, `troupe drain` and its cluster can stop it.
    await new Promise<void>((resolve) => system.onStop('before-stop', 'command', resolve))
    // A node without a store stops when it is marked as down. A process manager has to restart it.
    const isDown = system.members.some(({ uid, state }) => uid === system.uid && state === 'down')
    return isDown ? FAILED : DONE
  } finally {
    await system.stop()
  }
}

/**
 * After a signal the system exits the process itself, which would drop the output that a slow pipe has not accepted.
 * The wait ends after 5 s (`stopPhaseTimeoutMs`).
 */
function flushOnStop(system: ActorSystem): void {
  system.onStop('connections-closed', 'output', async () => {
    await Promise.all([flushed(process.stdout), flushed(process.stderr)])
  })
}

async function startOf(file: string, folder: string): Promise<Start> {
  const path = resolve(folder, file)
  if (!existsSync(path)) throw new CommandError(`File not found: ${file}`, CALLED_WRONGLY)
  const { start } = await importFile(path)
  if (typeof start === 'function') return start as Start
  throw new CommandError(
    `${file} must export a function that starts its actors: export function start(system) { ... }. If the file creates its own system, run it directly with Node.js instead.`,
    CALLED_WRONGLY,
  )
}

function systemOptions(options: NodeCommandOptions, env: Terminal['env']): CreateSystemOptions {
  const { name, advertise, minMembers } = options
  const listen = endpoint('listen', options.listen)
  const seeds = listOf(options.seeds ?? env.TROUPE_SEEDS).map(addressOf)
  const secret = secretOf(env.TROUPE_SECRET)
  return {
    name: name ?? defaultName(listen, seeds, env),
    transport: transportOf(listen, advertise),
    seeds,
    membership: minMembers === undefined ? true : { minMembers: count('min-members', minMembers) },
    ...(secret !== undefined && { secret }),
  }
}

function transportOf(listen: Endpoint, advertise: string | undefined): Transport {
  try {
    return webSocketTransport({ ...listen, ...(advertise !== undefined && { advertise: addressOf(advertise.trim()) }) })
  } catch (error) {
    throw withoutStack(error as Error)
  }
}

/** The host name. A node with seeds may share its host with them, so it appends its port or process id. */
export function defaultName({ host, port }: Endpoint, seeds: readonly string[], env: Terminal['env']): string {
  // A container has its own HOSTNAME, and listens on all interfaces.
  const isContainer = Boolean(env.HOSTNAME) && (host === '0.0.0.0' || host === '::')
  const name = env.HOSTNAME || hostname()
  return seeds.length === 0 || isContainer ? name : `${name}-${port || process.pid}`
}

function addressOf(given: string): string {
  const address = given.includes('://') ? given : `ws://${given}`
  if (/^wss?:/i.test(address) && URL.canParse(address)) return address
  throw new CommandError(`The address of a node must look like ws://10.0.0.5:7001, not ${given}`, CALLED_WRONGLY)
}

interface Endpoint {
  readonly port: number
  readonly host?: string
}

function endpoint(option: string, text: string): Endpoint {
  const [, ipv6, host = ipv6, port] = /^(?:\[(.+)\]:|([^:]+):)?(\d{1,5})$/.exec(text.trim()) ?? []
  if (port === undefined || Number(port) > 65_535)
    throw new CommandError(`--${option} must be a port, or HOST:PORT such as 0.0.0.0:7001, not ${text}`, CALLED_WRONGLY)
  return { port: Number(port), ...(host !== undefined && { host }) }
}

function count(option: string, text: string): number {
  if (/^[1-9]\d{0,3}$/.test(text.trim())) return Number(text)
  throw new CommandError(`--${option} must be a positive integer, not ${text}`, CALLED_WRONGLY)
}

/** Reports invalid options and unavailable ports by their message only. */
function withoutStack(error: Error): Error {
  if (error instanceof TroupeError) return new CommandError(error.message, CALLED_WRONGLY)
  if ('syscall' in error) return new CommandError(error.message, FAILED)
  return error
}
