import { type Protocol, protocol, type Ref } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import {
  type ReplicaGroup,
  type ReplicaGroupOptions,
  type ReplicaGroupStatus,
  replicaGroup,
} from '@troupe/strategies/replication'
import {
  type Checker,
  type FaultKind,
  type HistoryEvent,
  type Scenario,
  type SimulatedClient,
  type SimulatedCluster,
  type SimulatedNode,
  scenario,
  setModel,
} from '@troupe/testkit'
import { checkLinearizable } from '@troupe/testkit/internal'
import { SITE } from '../faults/network.ts'

/** A list to which clients append numbers. A write returns its number. */
type List = ReplicaGroup<number, number, void, readonly number[]>
const List: Protocol<List> = protocol<List>('list')

type Recorder = Pick<SimulatedClient, 'operation'>

const NODES = 3
const ASK = { timeoutMs: 500 } as const

/**
 * Clients that write to a replica group and query it through any node, while links break and nodes pause. No node crashes, so each
 * strategy that waits for a backup is linearizable (R3).
 *
 * @param kinds faults, without those that clear the memory of a node
 */
export function replicatedList(
  name: string,
  options: ReplicaGroupOptions,
  checkers: readonly Checker[] = [noneLost, oneSet],
  kinds: readonly FaultKind[] = ['pause', 'partition', 'clog', 'reset', 'slow'],
): Scenario {
  return scenario({
    name,
    nodes: NODES,
    clients: 3,
    durationMs: 8_000,
    thinkMs: 100,
    faults: { kinds, meanGapMs: 1_000, afterMs: 500 },
    network: SITE,
    start: (node) => start(node, options),
    client: act,
    leader: primaryOf,
    converged: ({ nodes }) => [...nodes.values()].every(({ system }) => system.findAll(List).length === NODES),
    settle,
    checkers,
  })
}

/** Disconnections never count as a node that is down. */
async function start(node: SimulatedNode, options: ReplicaGroupOptions): Promise<void> {
  // Shrinking must not remove a replica: that would be another fault.
  if (node.others.length + 1 < NODES) throw new RangeError(`there must be ${NODES} replicas`)
  const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000 })
  system.register(List, replicaGroup(system, 'list', numberList, options))
}

function numberList() {
  let numbers: number[] = []
  return {
    apply(number: number): number {
      numbers.push(number)
      return number
    },
    query: (): readonly number[] => [...numbers],
    snapshot: () => [...numbers],
    restore(snapshot: unknown): void {
      numbers = [...(snapshot as number[])]
    },
  }
}

function primaryOf({ nodes }: SimulatedCluster): string | null {
  const isPrimary = ({ name, system }: SimulatedNode): boolean =>
    [...system.extension(statusParts)].some((part) => (part.read() as ReplicaGroupStatus).primary === name)
  return [...nodes.values()].filter(({ work }) => work !== null).find(isPrimary)?.name ?? null
}

/** Some clients send up to 12 writes concurrently, so that the primary sends its backups batches. */
async function act(client: SimulatedClient): Promise<void> {
  const { system, random } = client
  const lists = system.findAll(List)
  if (lists.length === 0) return
  const list = lists[random.below(lists.length)]!
  if (random.below(3) === 0) return void (await read(client, list))
  const count = random.below(6) > 0 ? 1 : 1 + random.below(12)
  await Promise.all(Array.from({ length: count }, () => add(client, list, client.unique())))
}

async function add(recorder: Recorder, list: Ref<List>, number: number): Promise<boolean> {
  return (await recorder.operation('add', { value: number }, () => list.ask('write', number, ASK))) !== undefined
}

async function read(recorder: Recorder, list: Ref<List>): Promise<boolean> {
  return (await recorder.operation('read', { read: true }, () => list.ask('query', undefined, ASK))) !== undefined
}

/** Writes and reads after all faults, until the group has a primary. */
async function settle(cluster: SimulatedCluster): Promise<void> {
  const list = cluster.nodes.get('n1')!.system.findAll(List)[0]!
  for (let isDone = false; !isDone; await cluster.sleep(100))
    isDone = (await add(cluster, list, cluster.unique())) && (await read(cluster, list))
}

/** All writes and reads together are linearizable. */
export const oneSet: Checker = {
  name: 'one-set',
  check: (history) => checkLinearizable(history, setModel(), { maxSteps: 20_000, shrinkSteps: 20_000 }),
}

/** Whether an operation came after all faults. Its process gets a new name, `final.N`, after an unknown outcome. */
function isFinal({ process }: HistoryEvent): boolean {
  return /^final(?:\.\d+)?$/.test(String(process))
}

/** The final list has each acknowledged number once, and none that was not written. */
export const noneLost: Checker = {
  name: 'none-lost',
  check(history) {
    const last = history.findLast((event) => event.f === 'read' && event.type === 'ok' && isFinal(event))
    if (last === undefined) return { verdict: 'unknown', message: 'there was no final read' }
    const numbers = last.value as readonly number[]
    const there = new Set(numbers)
    const begin = history.findLastIndex((event) => event.f === 'read' && event.type === 'invoke' && isFinal(event))
    const before = history.slice(0, begin)
    const lost = before.find(({ f, type, value }) => f === 'add' && type === 'ok' && !there.has(value as number))
    if (lost !== undefined)
      return { verdict: 'illegal', message: `${lost.value} was acknowledged, and is lost`, conflict: [lost, last] }
    if (there.size < numbers.length) return { verdict: 'illegal', message: 'a number is there twice', conflict: [last] }
    const written = new Set(history.filter(({ f }) => f === 'add').map(({ value }) => value))
    const foreign = numbers.find((number) => !written.has(number))
    if (foreign === undefined) return { verdict: 'ok' }
    return { verdict: 'illegal', message: `${foreign} is there, and was never written`, conflict: [last] }
  },
}
