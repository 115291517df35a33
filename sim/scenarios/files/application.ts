/** The nodes and the clients of the scenario `files`. */
import { actor, type Clock, type Protocol, protocol, type Random } from '@troupe/core'
import { type Keyspace, type MemoryEngine, memoryEngine, store } from '@troupe/data'
import type { SimulatedClient, SimulatedNode } from '@troupe/testkit'
import { FileSystem } from '../../../packages/files/src/file-system.ts'
import { type Files, filesOf } from '../../../packages/files/src/library.ts'
import { startStorage } from '../../../packages/files/src/maintenance/storage.ts'
import type { BlockId } from '../../../packages/files/src/model/block.ts'
import { FileSystemError } from '../../../packages/files/src/model/file-system-error.ts'
import { joinStoredNames, type NameRow } from '../../../packages/files/src/names/rows.ts'
import { faultyEngine } from '../../shared/faults/engine.ts'
import { Drive } from './drive.ts'
import { blocksOf, type Input, type Size, type Version, versionOf } from './model.ts'

/** The collector deletes a block after two minutes, so the faults must last longer. */
export const DURATION_MS = 160_000
export const TIMEOUT_MS = 20_000
const PERIOD_MS = 10_000

/** The state of a run that outlasts its processes. */
export interface Site {
  readonly clock: Clock
  hasEngine: boolean | null
  /** Another function gives the nodes an empty database at their next start. */
  createEngine: (clock: Clock) => MemoryEngine
  hasLostNode: boolean
  readonly nodes: Map<string, SimulatedNode>
  readonly drives: Map<string, Drive>
  readonly files: Map<string, Required<Files>>
  readonly names: Map<string, Keyspace<NameRow>>
  readonly harmed: Set<BlockId>
  /** The first error of the library that is no `FileSystemError`. */
  bug: string | null
}

export const siteOf = (clock: Clock): Site => ({
  clock,
  hasEngine: null,
  createEngine: memoryEngine,
  hasLostNode: false,
  nodes: new Map(),
  drives: new Map(),
  files: new Map(),
  names: new Map(),
  harmed: new Set(),
  bug: null,
})

export function replicasOf({ drives }: Site, id: BlockId): number {
  return [...drives.values()].filter((drive) => drive.isIntact(id)).length
}

export interface Request extends Input {
  readonly f: 'read' | 'write' | 'move' | 'delete'
  /** Names a pair of paths. */
  readonly key: string
  /** Whether it moves or deletes the folder of the file. */
  readonly isFolder?: boolean
  /** The stream of a write pauses after its first block, and then it may break off. */
  readonly pauseMs?: number
  readonly breaksOff?: boolean
}

interface Desk {
  perform: (request: Request) => string | null
}

const Desk: Protocol<Desk> = protocol<Desk>('files-desk')
const BROKEN = new Error('the stream broke off')

/** Starts a storage node as `fileSystem` does, but on a simulated drive. A third of the runs keep the names in an engine. */
export async function startNode(node: SimulatedNode): Promise<void> {
  const { name } = node
  const site = node.outside(siteOf)
  site.hasEngine ??= node.random.below(3) === 0
  site.nodes.set(name, node)
  const blocks = site.drives.getOrInsertComputed(name, () => new Drive(() => site.nodes.get(name)!))
  node.disk.room = () => blocks.room()
  const engine = site.hasEngine ? faultyEngine(node, DURATION_MS - TIMEOUT_MS, TIMEOUT_MS, site.createEngine) : null
  const system = await node.createSystem({
    ...(engine === null
      ? { seeds: [node.address, ...node.others], membership: true }
      : { membership: engine.membership }),
  })
  store(system, engine === null ? { disk: node.disk } : { engine })
  const names = joinStoredNames(system, true)
  site.names.set(name, names)
  startStorage(system, { names, blocks, timing: { periodMs: PERIOD_MS } })
  site.files.set(name, filesOf(new FileSystem({ system, names })))
  const desk = actor(Desk, (ctx) => ({
    perform: (request) => {
      const reply = ctx.reply<string | null>()
      perform(node, request).then(reply.resolve, reply.reject)
      return reply
    },
  }))
  system.register(Desk, system.spawn(desk))
}

/** Both folders come and go with their files. */
export function pathOf(key: string, side: number, isFolder = false): string {
  return `${side === 0 ? 'left' : 'right'}/${key}/${isFolder ? '' : 'file'}`
}

export async function perform(node: SimulatedNode, request: Request): Promise<string | null> {
  const { f, key, side, isFolder } = request
  const site = node.outside(siteOf)
  const files = site.files.get(node.name)!
  const path = pathOf(key, side, isFolder)
  try {
    if (f === 'read') {
      const chunks: Uint8Array[] = []
      for await (const chunk of files.read(path)) chunks.push(chunk)
      return versionOf(Buffer.concat(chunks))
    }
    if (f === 'write') await files.write(path, streamOf(node, request))
    else if (f === 'move') await files.move(path, pathOf(key, 1 - side, isFolder), { overwrite: true, recursive: true })
    else await files.delete(path, { recursive: true })
    return 'done'
  } catch (error) {
    if (error instanceof FileSystemError && error.code === 'NOT_FOUND') return null
    if (!(error instanceof FileSystemError) && error !== BROKEN) site.bug ??= `a ${f} has failed with ${error}`
    throw error
  }
}

async function* streamOf(
  { system }: SimulatedNode,
  { version, pauseMs, breaksOff }: Request,
): AsyncGenerator<Uint8Array> {
  const [first, ...rest] = blocksOf(version!)
  yield first!
  if (pauseMs !== undefined) await new Promise<void>((resolve) => system.after(pauseMs, resolve))
  if (breaksOff) throw BROKEN
  yield* rest
}

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.below(choices.length)]!
}

/** Starts a few concurrent operations on one pair of paths, or the life of a file that no other client uses. */
export async function useFiles(client: SimulatedClient): Promise<void> {
  const { random, system } = client
  const desks = system.findAll(Desk)
  if (desks.length === 0) return
  const send = (request: Request): Promise<string | null> =>
    pick(random, desks).ask('perform', request, { timeoutMs: TIMEOUT_MS + (request.pauseMs ?? 0) })
  const run = (request: Request): Promise<unknown> =>
    client.operation(request.f, { key: request.key, value: request, read: request.f === 'read' }, () => send(request))
  const drawSize = (): Size => pick(random, random.below(10) === 0 ? ['shared', 'large'] : ['inline', 'block', 'block'])
  const newVersion = (size = drawSize()): Version => `${size} ${client.unique()}`
  const live = async (key: string, write: Partial<Request>): Promise<void> => {
    if (!(await run({ f: 'write', key, side: 0, ...write }))) return
    if (!(await run({ f: 'move', key, side: 0, isFolder: true }))) return
    if (random.below(3) === 0) await run({ f: 'delete', key, side: 1, isFolder: true })
  }

  const nowMs = client.outside(siteOf).clock.now()
  // The pairs change, because many unknown outcomes on one are too much for the checker.
  const key = `pair-${Math.floor(nowMs / 20_000)}`
  const draw = random.below(30)
  if (draw === 0 || (draw < 10 && nowMs < 10_000))
    void live(`own-${client.unique()}`, { version: newVersion('large'), pauseMs: Math.max(0, DURATION_MS - nowMs) })
  else if (draw < 3) await send({ f: 'write', key, side: 0, version: newVersion(), pauseMs: 100, breaksOff: true })
  else if (draw < 12) void live(`own-${client.unique()}`, { version: newVersion() })
  else
    for (let i = 0; i < 3; i++) {
      const f = pick(random, ['read', 'read', 'read', 'write', 'write', 'move', 'delete'] as const)
      void run({ f, key, side: random.below(2), ...(f === 'write' && { version: newVersion() }) })
    }
}
