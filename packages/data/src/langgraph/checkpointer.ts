import type { RunnableConfig } from '@langchain/core/runnables'
import {
  BaseCheckpointSaver,
  type ChannelVersions,
  type Checkpoint,
  type CheckpointListOptions,
  type CheckpointMetadata,
  type CheckpointPendingWrite,
  type CheckpointTuple,
  compareWritesSortKeys,
  getCheckpointId,
  maxChannelVersion,
  type PendingWrite,
  type SerializerProtocol,
  TASKS,
  WRITES_IDX_MAP,
} from '@langchain/langgraph-checkpoint'
import { type ActorSystem, hash32, InvalidOptionError } from '@troupe/core'
import { checkSystem } from '@troupe/core/internal/operations'
import { type Entities, type EntitiesOptions, entities } from '../index.ts'
import { Thread, type ThreadMessages, type ThreadRecord, thread } from './thread.ts'

/** The options of `entities`. `name` defaults to `langgraph`. */
export interface TroupeSaverOptions extends EntitiesOptions {
  /** Default: the JSON serializer of LangGraph. */
  readonly serde?: SerializerProtocol
}

interface CheckpointFields {
  readonly namespace: string
  readonly id: string
  readonly parentId: string | null
}

/** A checkpoint without the values of its channels, which are records of their own. */
interface SavedCheckpoint {
  readonly checkpoint: Omit<Checkpoint, 'channel_values'>
  readonly metadata: CheckpointMetadata
}

interface WriteFields {
  readonly taskPath: string
  readonly taskId: string
  readonly index: number
  readonly channel: string
}

/** The first character of the key of each kind of record. */
const CHECKPOINTS = 'c'
const VALUES = 'v'
const WRITES = 'w'
/** Sorts after the rest of any key. */
const LAST = '\uffff'
/** A key has the hash of a longer name. */
const MAX_CHANNEL_LENGTH = 200

/** Numbers the versions and the chunks of this process. */
let lastNumber = 0

/**
 * A checkpointer for LangGraph.js that keeps each thread in an entity. Create it on every node.
 *
 * ```ts
 * const graph = builder.compile({ checkpointer: new TroupeSaver(system) })
 * ```
 */
export class TroupeSaver extends BaseCheckpointSaver {
  readonly #threads: Entities<ThreadMessages>
  readonly #newId: () => string

  /** @throws {InvalidOptionError | UnknownOptionError | NameTakenError} */
  constructor(system: ActorSystem, { serde, ...options }: TroupeSaverOptions = {}) {
    super(serde)
    checkSystem('TroupeSaver', system)
    this.#threads = entities(system, thread, options)
    this.#newId = () => `${system.uid}.${++lastNumber}`
  }

  /** Adds a fraction of 32 bits, because two forks of a thread count alike, and would otherwise overwrite each other's values. */
  override getNextVersion(current: number | undefined): number {
    return Math.floor(current ?? 0) + 1 + hash32(this.#newId()) / 2 ** 32
  }

  async put(
    config: RunnableConfig,
    { channel_values: values, ...checkpoint }: Checkpoint,
    metadata: CheckpointMetadata,
    newVersions: ChannelVersions,
  ): Promise<RunnableConfig> {
    const threadId = required('put', config, 'thread_id')
    const namespace = namespaceOf(config)
    const { id } = checkpoint
    const changed = Object.entries(newVersions).filter(([channel]) => Object.hasOwn(values, channel))
    const fields: CheckpointFields = { namespace, id, parentId: getCheckpointId(config) || null }
    const saved: SavedCheckpoint = { checkpoint, metadata }
    const records = await Promise.all([
      ...changed.map(([channel, version]) =>
        this.#record(valueKey(namespace, channel, version), channel, values[channel]),
      ),
      this.#record(prefixOf(CHECKPOINTS, namespace) + id, fields, saved),
    ])
    await this.#thread(threadId).save(records)
    return configOf(threadId, namespace, id)
  }

  async putWrites(config: RunnableConfig, writes: PendingWrite[], taskId: string, taskPath = ''): Promise<void> {
    const threadId = required('putWrites', config, 'thread_id')
    const prefix = writesPrefix(namespaceOf(config), required('putWrites', config, 'checkpoint_id'))
    const records = writes.map(async ([channel, value], place) => {
      const index = Object.hasOwn(WRITES_IDX_MAP, channel) ? WRITES_IDX_MAP[channel]! : place
      const fields: WriteFields = { taskPath, taskId, index, channel }
      // Only errors, interrupts and other special writes replace those of an earlier attempt.
      return { ...(await this.#record(`${prefix}${taskId} ${index}`, fields, value)), isFirstKept: index >= 0 }
    })
    await this.#thread(threadId).save(await Promise.all(records))
  }

  async getTuple(config: RunnableConfig): Promise<CheckpointTuple | undefined> {
    const threadId = config.configurable?.thread_id ?? null
    if (threadId === null) return undefined
    const one = configOf(threadId, namespaceOf(config), getCheckpointId(config))
    for await (const tuple of this.list(one, { limit: 1 })) return tuple
    return undefined
  }

  /** Yields the latest checkpoint of each namespace first. */
  async *list(config: RunnableConfig, options: CheckpointListOptions = {}): AsyncGenerator<CheckpointTuple> {
    const { before, filter = {}, limit = Number.POSITIVE_INFINITY } = options
    const beforeId = before === undefined ? '' : getCheckpointId(before)
    const id = getCheckpointId(config)
    const { start, end } = rangeOf(config.configurable?.checkpoint_ns, id, beforeId)
    let left = limit
    if (left <= 0) return
    for await (const threadId of this.#threadIds(config))
      for await (const record of this.#thread(threadId).backwards<CheckpointFields>(start, end, left)) {
        if ((id !== '' && record.fields.id !== id) || (beforeId !== '' && record.fields.id >= beforeId)) continue
        const saved = (await this.#value(record)) as SavedCheckpoint
        if (!matches(saved.metadata, filter)) continue
        yield await this.#tuple(threadId, record.fields, saved)
        if (--left <= 0) return
      }
  }

  deleteThread(threadId: string): Promise<void> {
    return this.#thread(threadId).forget()
  }

  async *#threadIds({ configurable }: RunnableConfig): AsyncGenerator<string> {
    if (configurable?.thread_id !== undefined) yield configurable.thread_id
    else for await (const { key } of this.#threads.list()) yield key
  }

  async #tuple(threadId: string, fields: CheckpointFields, saved: SavedCheckpoint): Promise<CheckpointTuple> {
    const { namespace, id, parentId } = fields
    const versions = Object.entries(saved.checkpoint.channel_versions)
    const [records, pendingWrites] = await Promise.all([
      this.#thread(threadId).get<string>(versions.map(([channel, version]) => valueKey(namespace, channel, version))),
      this.#writes(threadId, namespace, id),
    ])
    const values = await Promise.all(records.map(async (record) => [record.fields, await this.#value(record)]))
    const checkpoint: Checkpoint = { ...saved.checkpoint, channel_values: Object.fromEntries(values) }
    const tuple = { config: configOf(threadId, namespace, id), checkpoint, metadata: saved.metadata, pendingWrites }
    if (parentId === null) return tuple
    if (checkpoint.v < 4) this.#addSends(checkpoint, await this.#writes(threadId, namespace, parentId))
    return { ...tuple, parentConfig: configOf(threadId, namespace, parentId) }
  }

  /** Before format 4, the sends of a checkpoint were writes of its parent. */
  #addSends(
    { channel_values: values, channel_versions: versions }: Checkpoint,
    writes: CheckpointPendingWrite[],
  ): void {
    const known = Object.values(versions)
    values[TASKS] = writes.filter(([, channel]) => channel === TASKS).map(([, , value]) => value)
    versions[TASKS] = known.length > 0 ? maxChannelVersion(...known) : this.getNextVersion(undefined)
  }

  async #writes(threadId: string, namespace: string, id: string): Promise<CheckpointPendingWrite[]> {
    const prefix = writesPrefix(namespace, id)
    const records: ThreadRecord<WriteFields>[] = []
    for await (const record of this.#thread(threadId).backwards<WriteFields>(prefix, prefix + LAST))
      records.push(record)
    records.sort(({ fields: a }, { fields: b }) =>
      compareWritesSortKeys([a.taskPath, a.taskId, a.index], [b.taskPath, b.taskId, b.index]),
    )
    const writes: CheckpointPendingWrite[] = []
    for (const record of records) writes.push([record.fields.taskId, record.fields.channel, await this.#value(record)])
    return writes
  }

  #thread(threadId: string): Thread {
    // Programs also pass numbers.
    return new Thread(this.#threads.get(String(threadId)), this.#newId)
  }

  async #record(key: string, fields: unknown, value: unknown): Promise<ThreadRecord> {
    const [type, bytes] = await this.serde.dumpsTyped(value)
    return { key, fields, type, bytes }
  }

  #value({ type, bytes }: ThreadRecord): Promise<unknown> {
    return this.serde.loadsTyped(type, bytes)
  }
}

/** A namespace grows with each nested subgraph, so a key has its hash. */
function prefixOf(kind: string, namespace: string): string {
  return `${kind}${hash64(namespace)} `
}

/** The channel of a join is named after all its nodes. */
function valueKey(namespace: string, channel: string, version: string | number): string {
  const name = channel.length > MAX_CHANNEL_LENGTH ? [hash64(channel)] : channel
  return prefixOf(VALUES, namespace) + JSON.stringify([name, version])
}

function hash64(text: string): string {
  return `${hash32(text).toString(36)}.${hash32(text, 0x9e3779b9).toString(36)}`
}

function writesPrefix(namespace: string, checkpointId: string): string {
  return prefixOf(WRITES, namespace) + JSON.stringify(checkpointId)
}

/** The keys of the checkpoints that may match. An empty id matches any. */
function rangeOf(namespace: string | undefined, id: string, beforeId: string): { start: string; end: string } {
  if (namespace === undefined) return { start: CHECKPOINTS, end: CHECKPOINTS + LAST }
  const prefix = prefixOf(CHECKPOINTS, namespace)
  if (id !== '') return { start: prefix + id, end: `${prefix + id}\0` }
  return { start: prefix, end: prefix + (beforeId || LAST) }
}

function matches(metadata: object, filter: object): boolean {
  return Object.entries(filter).every(
    ([name, value]) => JSON.stringify(Reflect.get(metadata, name)) === JSON.stringify(value),
  )
}

function namespaceOf(config: RunnableConfig): string {
  return config.configurable?.checkpoint_ns ?? ''
}

function configOf(threadId: string, namespace: string, id: string): RunnableConfig {
  return { configurable: { thread_id: threadId, checkpoint_ns: namespace, checkpoint_id: id } }
}

/** @throws {InvalidOptionError} */
function required(call: string, config: RunnableConfig, name: 'thread_id' | 'checkpoint_id'): string {
  const value = config.configurable?.[name] ?? null
  if (value !== null) return value
  throw new InvalidOptionError(
    `TroupeSaver.${call}`,
    name,
    `set, as in { configurable: { ${name}: 'one' } }`,
    undefined,
  )
}
