import type { Ref } from '@troupe/core'
import { store } from '@troupe/data'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import type { Host } from '../../../packages/data/src/embedded/host/protocol.ts'
import { hostProtocolId } from '../../../packages/data/src/shards/storage.ts'
import { LyingRows } from '../../../packages/data/src/testing/lying-rows.ts'
import { damageLogEnd } from './log-end.ts'

const MAX_GAP_MS = 3_000
const ASK = { timeoutMs: 500 } as const

interface DamageOptions {
  /** The name of the keyspace or entity type. */
  readonly name: string
  /** No damage is done after this time. */
  readonly endMs: number
}

const begun = (): Set<unknown> => new Set()

/** Starts a loop at the first call in a run. */
function once<O>(
  cluster: SimulatedCluster,
  loop: (cluster: SimulatedCluster, options: O) => Promise<void>,
  options: O,
): void {
  const loops = [...cluster.nodes.values()][0]?.outside(begun)
  if (loops === undefined || loops.has(loop)) return
  loops.add(loop)
  void loop(cluster, options)
}

/**
 * In half of the runs, flips bits in the logs, snapshots, archives and the record of one node while it runs. Some of these runs
 * also crash it, and flip a bit at the end of its log. Each shard needs three replicas in a strategy with one log. Call it from an
 * invariant: the first call starts it. `rowFilesOf` damages the row files.
 */
export function rotOneDisk(cluster: SimulatedCluster, options: DamageOptions): void {
  once(cluster, rot, options)
}

interface Flip {
  readonly file: string
  readonly before: Uint8Array
  readonly after: Uint8Array
}

/** The time from the last flip until an operator reads the status. */
const OPERATOR_MS = 12_000

async function rot(cluster: SimulatedCluster, { name, endMs }: DamageOptions): Promise<void> {
  const { world } = cluster
  const random = world.random.stream('rot')
  if (random.below(2) === 0) return
  const ends = world.random.stream('log ends')
  const hitsEnd = ends.below(2) === 0
  let victim: string | undefined
  const flips: Flip[] = []
  for (; cluster.nowMs < endMs; await cluster.sleep(1 + random.below(MAX_GAP_MS))) {
    victim ??= [...cluster.nodes.keys()][random.below(Math.max(1, cluster.nodes.size))]
    if (victim === undefined || !(await isWholeFor(cluster, victim, name))) continue
    if (hitsEnd && ends.below(2) === 0) {
      damageLogEnd(world, victim, 'flipped', ends)
      void world.boot(victim)
      continue
    }
    const files = [...world.files(victim).keys()].filter(
      (file) => file.startsWith(`keyspace-${name}.`) || file.startsWith('store-log'),
    )
    const file = files[random.below(Math.max(1, files.length))]
    if (file === undefined) continue
    const before = world.files(victim).get(file)!
    if (!world.rot(victim, file)) continue
    flips.push({ file, before, after: world.files(victim).get(file)! })
    cluster.nodes.get(victim)?.note('rot', { file })
  }
  if (victim === undefined || flips.length === 0) return
  await cluster.sleep(OPERATOR_MS)
  if (await isOneOfTwo(cluster, victim, name)) restoreFiles(cluster, victim, flips)
}

/** Whether a node has refused its corrupt files because a drain after the flip has left it one of two replicas, which need each other. */
async function isOneOfTwo(cluster: SimulatedCluster, victim: string, name: string): Promise<boolean> {
  const other = [...cluster.nodes.keys()].find((node) => node !== victim) ?? victim
  const status = await hostOn(cluster, other, name)
    ?.ask('status', undefined, ASK)
    .catch(() => undefined)
  if (status === undefined || status.withoutMajority === 0) return false
  const isRefused = status.nodes.some((node) => node.name === victim && node.problem?.includes('restore the files'))
  return isRefused && status.nodes.filter(({ copies, isDraining }) => copies > 0 && !isDraining).length < 3
}

/** Follows the advice of that refusal. The cluster must then have all its data. */
function restoreFiles({ world }: SimulatedCluster, victim: string, flips: readonly Flip[]): void {
  const files = world.files(victim)
  for (const { file, before, after } of flips.toReversed()) {
    const bytes = files.get(file)
    const at = after.findIndex((byte, i) => byte !== before[i])
    if (bytes?.subarray(0, at + 1).every((byte, i) => byte === after[i])) bytes[at] = before[at]!
  }
  world.setFiles(victim, files)
  void world.boot(victim)
}

/** Lets a node compact the cluster's files now and then, beside all faults. Call it from an invariant: the first call starts it. */
export function compactSometimes(cluster: SimulatedCluster, endMs: number): void {
  once(cluster, compact, endMs)
}

async function compact(cluster: SimulatedCluster, endMs: number): Promise<void> {
  const random = cluster.world.random.stream('compactions')
  const pause = (): Promise<void> => cluster.sleep(1 + random.below(5 * MAX_GAP_MS))
  for (await pause(); cluster.nowMs < endMs; await pause()) {
    const nodes = [...cluster.nodes.values()]
    const node = nodes[random.below(Math.max(1, nodes.length))]
    // A node that stops meanwhile rejects the call.
    if (node !== undefined)
      store(node.system)
        .compact()
        .catch(() => {})
  }
}

const liars = (): Map<string, LyingRows> => new Map()

/** The option `rows` of a process, for `lieAndFailOver`. */
export function lyingRowsOf(node: SimulatedNode): LyingRows {
  const rows = new LyingRows()
  node.outside(liars).set(node.name, rows)
  return rows
}

/**
 * Lets the table of a follower hide or change one row during a write, and a second later crashes the leader. It waits for recovery in
 * between, and no other fault may take a node away: it takes two intact replicas to outvote a third. Call it from an invariant.
 */
export function lieAndFailOver(cluster: SimulatedCluster, options: DamageOptions): void {
  once(cluster, lie, options)
}

async function lie(cluster: SimulatedCluster, { name, endMs }: DamageOptions): Promise<void> {
  const { world } = cluster
  const random = world.random.stream('lies')
  for (; cluster.nowMs < endMs; await cluster.sleep(200)) {
    const names = [...cluster.nodes.keys()]
    const areWhole = await Promise.all(names.map((node) => isWholeFor(cluster, node, name)))
    if (areWhole.includes(false)) continue
    const leads = await Promise.all(
      names.map(async (node) => (await hostOn(cluster, node, name)?.ask('leaders', undefined, ASK))?.length),
    )
    const followers = names.filter((_, i) => leads[i] === 0)
    const leader = names.find((node) => !followers.includes(node))
    if (leader === undefined || followers.length === 0) continue
    const liar = cluster.nodes.get(followers[random.below(followers.length)]!)!
    const rows = liar.outside(liars).get(liar.name)!
    rows.next = random.below(2) === 0 ? 'hides' : 'changes'
    await cluster.sleep(500)
    if (rows.next === null) liar.note('lied', null)
    rows.next = null
    await cluster.sleep(1_000)
    while (cluster.nowMs < endMs && !(await isWholeFor(cluster, liar.name, name))) await cluster.sleep(100)
    if (cluster.nowMs >= endMs) return
    world.crash(leader)
    await cluster.sleep(1_500)
    await world.boot(leader)
  }
}

function hostOn(cluster: SimulatedCluster, node: string, name: string): Ref<Host> | undefined {
  const system = cluster.nodes.get(node)?.system
  return system?.findAll<Host>({ id: hostProtocolId(name) }).find(({ id }) => id.startsWith(system.uid))
}

/** Whether a node runs, has no problem, and sees all replicas in place on at least three nodes. */
function isWholeFor(cluster: SimulatedCluster, node: string, name: string): Promise<boolean> {
  const isWhole = hostOn(cluster, node, name)
    ?.ask('status', undefined, ASK)
    .then(
      ({ isReady, missing, moving, nodes }) =>
        isReady &&
        missing + moving === 0 &&
        nodes.filter(({ isDraining }) => !isDraining).length >= 3 &&
        nodes.every(({ problem }) => problem === null),
      () => false,
    )
  // An ask of a node that crashes never settles.
  return Promise.race([isWhole ?? false, cluster.sleep(2 * ASK.timeoutMs).then(() => false)])
}
