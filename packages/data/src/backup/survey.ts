import type { ActorSystem, Protocol, Ref } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import type { Trace } from '../embedded/folder/traces.ts'
import { BackupAgent, backupNode, type KnownKeyspace } from '../local/backup-agent.ts'
import { BackupError } from '../rows/errors.ts'

export type Agent = Ref<BackupAgent>

export const AGENT = { timeoutMs: 2_000 } as const

/** The keyspaces of a cluster. */
export interface Survey {
  /** The nodes that have answered. */
  readonly agents: readonly Agent[]
  /** The keyspaces with shards. */
  readonly keyspaces: readonly KnownKeyspace[]
  /** The names of the keyspaces that have never had shards. */
  readonly empty: readonly string[]
}

const SILENT = 'most nodes are not responding, or cannot read their disks'

/**
 * Finds the keyspaces that a complete backup must contain.
 *
 * @param omit the names of keyspaces to ignore
 * @returns the reason for a failure that may be temporary
 * @throws {BackupError}
 */
export async function survey(system: ActorSystem, omit: readonly string[]): Promise<Survey | string> {
  const traces = await tracesIn(system)
  const answers = traces && (await majorityOf(system, (agent) => agent.ask('keyspaces', undefined, AGENT)))
  if (traces === null || answers === null) return SILENT
  const signs = signsOfData(system, traces)
  const known = answers.flatMap(({ answer }) => answer)
  const joined = new Map<string, KnownKeyspace>()
  for (const keyspace of known.filter(({ name }) => !omit.includes(name))) {
    const id = joined.get(keyspace.name)?.id ?? null
    // A type counts as dropped only if no program opens it.
    if (id === null || (id === keyspace.id && keyspace.isKept === false)) joined.set(keyspace.name, keyspace)
    else if (keyspace.id !== null && keyspace.id !== id)
      return `the nodes have two different keyspaces named "${keyspace.name}"`
  }
  for (const { agent, answer } of traces)
    for (const { keyspace, rejected } of answer) {
      const id = joined.get(keyspace)?.id
      if (rejected == null || id == null || rejected === id) continue
      const what = `${nameAt(system, agent.address)} has "${keyspace}" from a different cluster, which may be the real data`
      return `${what}; check that folder with "troupe export", and stop the node or correct its folder`
    }
  const lacking = [...signs].filter(([name]) => joined.get(name)?.id == null && !omit.includes(name))
  const unjoined = lacking.filter(([name]) => !joined.has(name))
  if (unjoined.length > 0) {
    const where = unjoined.map(([name, nodes]) => `"${name}" (files on ${[...nodes].sort().join(', ')})`)
    const what = `no backup was made: the backup would lack ${where.join(' and ')}, which no running node has joined`
    const names = unjoined.map(([name]) => name)
    throw new BackupError(
      'unjoined',
      `${what}; start a node that joins it, use "troupe delete-type", or ${omission(names)}`,
    )
  }
  const [name] = lacking[0] ?? []
  if (name !== undefined)
    return `"${name}" may have data, but no node serves it; start its nodes, or ${omission([name])}`
  const keyspaces = [...joined.values()].filter(({ id }) => id !== null)
  if (keyspaces.length > 0) warnOfUnknown(system, omit, [...known.map(({ name }) => name), ...signs.keys()])
  const empty = [...joined.values()].flatMap(({ name, id }) => (id === null ? name : []))
  return { agents: answers.map(({ agent }) => agent), keyspaces, empty }
}

/** The names of the types that have files, and that no running node has joined. */
export async function unjoinedTypes(system: ActorSystem): Promise<readonly string[]> {
  const traces = (await tracesIn(system)) ?? []
  const answers = await Promise.all(traces.map(({ agent }) => agent.ask('keyspaces', undefined, AGENT)))
  const joined = new Set(answers.flat().map(({ name }) => name))
  return [...signsOfData(system, traces).keys()].filter((name) => !joined.has(name))
}

/** A misspelt name would leave rows in a backup that its operator believes to be without them. */
export function warnOfUnknown(system: ActorSystem, omit: readonly string[], known: readonly string[]): void {
  const quoted = (names: Iterable<string>): string => Array.from(names, (name) => `"${name}"`).join(', ')
  const unknown = omit.filter((name) => !known.includes(name))
  if (unknown.length > 0)
    system.log.warn(`the backup cannot omit ${quoted(unknown)}, because the store has only ${quoted(new Set(known))}`)
}

/** Whether these keyspaces have never had shards. */
export async function areEmpty(system: ActorSystem, names: readonly string[]): Promise<boolean> {
  if (names.length === 0) return true
  const traces = await tracesIn(system)
  if (traces === null) return false
  const signs = signsOfData(system, traces)
  return !names.some((name) => signs.has(name))
}

interface Answer<T> {
  readonly agent: Agent
  readonly answer: T
}

type Traces = readonly Answer<readonly Trace[]>[]

/** @returns null without a majority */
function tracesIn(system: ActorSystem): Promise<Traces | null> {
  return majorityOf(system, (agent) => agent.ask('traces', undefined, AGENT))
}

/**
 * Finds the keyspaces that may have data. A majority has the first map of a keyspace before it gets shards, and its initial members
 * learn of the shards first. So a keyspace is empty if no node knows of shards, and all initial members have answered.
 *
 * @returns the names of the nodes with evidence, by keyspace
 */
function signsOfData(system: ActorSystem, answers: Traces): ReadonlyMap<string, ReadonlySet<string>> {
  const answered = new Set(answers.flatMap(({ answer }) => answer.map(({ keyspace, node }) => `${keyspace}/${node}`)))
  const signs = new Map<string, Set<string>>()
  for (const { agent, answer } of answers)
    for (const { keyspace, mayHaveData, founders } of answer)
      if (mayHaveData || founders.some((node) => !answered.has(`${keyspace}/${node}`)))
        signs.getOrInsert(keyspace, new Set()).add(nameAt(system, agent.address))
  return signs
}

function omission(names: readonly string[]): string {
  return `leave it out with the option omit (--omit ${names.join(',')})`
}

/**
 * Asks all nodes, this one first. A keyspace is on a majority of them, so a minority may not know it.
 *
 * @returns null without a majority
 */
async function majorityOf<T>(
  system: ActorSystem,
  ask: (agent: Agent) => PromiseLike<T>,
): Promise<readonly Answer<T>[] | null> {
  const own = system.extension(backupNode).agent
  const agents = [own, ...system.findAll(BackupAgent).filter(({ id }) => id !== own.id)]
  const answers = await answersOf(agents, ask)
  return 2 * answers.length > agents.length ? answers : null
}

/** Omits unresponsive nodes. The backup needs only the shard leaders, and notices if one is missing. */
export async function answersOf<T>(
  agents: readonly Agent[],
  ask: (agent: Agent) => PromiseLike<T>,
): Promise<readonly Answer<T>[]> {
  const results = await Promise.allSettled(agents.map(async (agent) => ({ agent, answer: await ask(agent) })))
  return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
}

/** Like `findAll`, without the actors of unreachable members. A restarted node shares its address with such a member. */
export function findReachable<P>(system: ActorSystem, token: Protocol<P>): readonly Ref<P>[] {
  const silent = new Set(system.members.filter(({ reachable }) => !reachable).map(({ uid }) => uid))
  return system.findAll(token).filter((ref) => !silent.has(nodeOf(ref)))
}

/** The name of the node with an address. */
export function nameAt(system: ActorSystem, address: string): string {
  return system.members.find((member) => member.address === address)?.name ?? (address || system.name)
}
