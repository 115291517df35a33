// [slow] [release]
import type { LogSink } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { type Keyspace, type KeyspaceOptions, keyspace } from '../../index.ts'
import { KeyspaceUnavailableError } from '../../rows/errors.ts'
import type { KeyspaceStatus } from '../../shards/status.ts'
import type { HostHealth } from '../host/protocol.ts'

/** The program of a node. */
interface Release {
  readonly keyspaces: readonly string[]
  readonly appVersion?: string
  readonly hasDisk?: boolean
  readonly options?: KeyspaceOptions
}

class Cluster {
  readonly world = new World({ seed: 1 })
  /** Each line as `LEVEL: MESSAGE`. */
  readonly log: string[] = []
  readonly #releases = new Map<string, Release>()
  readonly #keyspaces = new Map<string, Keyspace<number>>()

  /** Starts a node, or restarts it gracefully with another release. */
  async start(name: string, release: Release): Promise<void> {
    const { world } = this
    const running = world.nodes.get(name)
    if (running !== undefined) {
      await world.during(running.system.stop())
      world.crash(name)
    }
    this.#releases.set(name, release)
    if (!world.has(name))
      world.add(name, async (node) => {
        const { keyspaces, appVersion = '', hasDisk = true, options } = this.#releases.get(name)!
        const log: LogSink = (level, _path, message) => void this.log.push(`${level}: ${message}`)
        const membership = { minMembers: 2, foundAfterMs: 100, appVersion }
        const system = await node.createSystem({ seeds: node.others, membership, log })
        const all = { shards: 1, ...options, ...(hasDisk && { disk: node.disk }) }
        for (const one of keyspaces) this.#keyspaces.set(`${name}/${one}`, keyspace(system, one, all))
      })
    await world.during(world.boot(name))
  }

  on(node: string, name: string): Keyspace<number> {
    return this.#keyspaces.get(`${node}/${name}`)!
  }

  /** The keyspaces of a node, as `/readyz` and `troupe status` read them. */
  #parts(node: string): Promise<readonly (KeyspaceStatus & HostHealth)[]> {
    const parts = [...this.world.nodes.get(node)!.system.extension(statusParts)].filter(
      ({ kind }) => kind === 'keyspace',
    )
    return this.world.during(Promise.all(parts.map(async ({ read }) => (await read()) as KeyspaceStatus & HostHealth)))
  }

  async isReady(node: string): Promise<boolean> {
    return (await this.#parts(node)).every(({ isReady }) => isReady)
  }

  /** Whether an operator may restart the next node. */
  async isSettled(): Promise<boolean> {
    for (const node of this.world.nodes.keys())
      for (const { isReady, missing, problem } of await this.#parts(node))
        if (!isReady || missing > 0 || problem !== null) return false
    return true
  }

  async settle(withinMs: number): Promise<void> {
    for (const untilMs = this.world.nowMs + withinMs; !(await this.isSettled()); await this.world.advance(200))
      if (this.world.nowMs > untilMs) throw new Error(`the cluster has not settled within ${withinMs} ms`)
  }
}

async function started(names: readonly string[], release: Release): Promise<Cluster> {
  const cluster = new Cluster()
  for (const name of names) await cluster.start(name, release)
  await cluster.world.advance(5_000)
  await cluster.settle(10_000)
  return cluster
}

const THREE = ['a', 'b', 'c']

for (const [what, names, before, hasDisk] of [
  ['a second keyspace to three nodes', THREE, ['old'], true],
  ['a second keyspace to three nodes without disks', THREE, ['old'], false],
  ['the first keyspace to three nodes', THREE, [], true],
  ['the first keyspace to three nodes without disks', THREE, [], false],
  ['a second keyspace to five nodes', [...THREE, 'd', 'e'], ['old'], true],
] as const) {
  const run: typeof slowTest = before.length === 0 && hasDisk ? test : slowTest
  run(`a rolling update adds ${what}, and each step settles`, async (t) => {
    const cluster = await started(names, { keyspaces: before, hasDisk })
    const { world } = cluster
    for (const [i, name] of names.entries()) {
      await cluster.start(name, { keyspaces: [...before, 'new'], hasDisk })
      await cluster.settle(10_000)
      const rows = cluster.on(name, 'new')
      const { waitingFor } = await world.during(rows.status())
      // Members without a store are awaited only until they count as such.
      // Nodes with a disk keep the keyspace, so nobody waits for them.
      if (before.length > 0 ? !hasDisk : i === 0) t.deepEqual(waitingFor, i < 2 ? names.slice(i + 1) : [])
      const put = world.during(rows.put(name, i, { timeoutMs: 5_000 }))
      // A node without a store does not know its folder, which may hold the data. So it gets time to open one.
      if (before.length > 0 || !hasDisk || 2 * (i + 1) > names.length) await put
      else t.is((await t.throwsAsync(put, { instanceOf: KeyspaceUnavailableError })).outcome, 'not-sent')
      await world.advance(8_000)
      t.true(await cluster.isSettled())
    }
    t.deepEqual(
      cluster.log.filter((line) => line.startsWith('error')),
      [],
    )
    const note = 'keyspace "new" is new'
    t.true(cluster.log.includes(`info: ${note}: continue the rolling update with ${names.slice(1).join(', ')}`))
  })
}

slowTest('an updated node stays ready while the next one restarts and the keyspace is bootstrapped', async (t) => {
  const cluster = await started(THREE, { keyspaces: [] })
  await cluster.start('a', { keyspaces: ['new'] })
  await cluster.settle(10_000)
  await cluster.start('b', { keyspaces: ['new'] })
  for (let i = 0; i < 200; i++, await cluster.world.advance(20)) t.true(await cluster.isReady('a'))
  t.true((await cluster.world.during(cluster.on('a', 'new').status())).isReady)
})

slowTest('a keyspace in memory is created once, although the link between two updated nodes is broken', async (t) => {
  const names = [...THREE, 'd', 'e']
  const cluster = await started(names, { keyspaces: [] })
  const { world } = cluster
  const updated = { keyspaces: ['new'], hasDisk: false }
  await cluster.start('a', updated)
  await world.during(cluster.on('a', 'new').put('k', 1, { timeoutMs: 20_000 }))
  world.network.cut('a', 'b')
  await cluster.start('b', updated)
  t.is((await world.during(cluster.on('b', 'new').get('k', { timeoutMs: 20_000 })))?.value, 1)
})

test('a majority of updated nodes that hold no replicas is ready', async (t) => {
  const cluster = await started(THREE, { keyspaces: [] })
  for (const name of ['a', 'b']) {
    await cluster.start(name, { keyspaces: ['new'], options: { holdsCopies: false } })
    await t.notThrowsAsync(cluster.settle(10_000))
  }
})

slowTest(
  'an added node with a new keyspace in memory is ready soon with another appVersion, and after a minute without one',
  async (t) => {
    const cluster = await started(THREE, { keyspaces: ['old'], hasDisk: false })
    await cluster.start('d', { keyspaces: ['new'], hasDisk: false })
    await cluster.world.advance(50_000)
    t.false(await cluster.isReady('d'))
    await cluster.settle(20_000)

    await cluster.start('e', { keyspaces: ['new'], hasDisk: false, appVersion: '2' })
    await t.notThrowsAsync(cluster.settle(5_000))
  },
)

slowTest('a node of a new cluster is not ready while the others are late with a keyspace in memory', async (t) => {
  const cluster = new Cluster()
  for (const name of THREE)
    await cluster.start(name, { keyspaces: name === 'b' ? ['old', 'late'] : ['old'], hasDisk: false })
  for (let i = 0; i < 40; i++, await cluster.world.advance(1_000)) t.false(await cluster.isReady('b'))
  t.like(await cluster.world.during(cluster.on('b', 'late').status()), { isReady: false, waitingFor: [] })
})

slowTest('a replica that was lost counts as missing, although a member lacks the keyspace', async (t) => {
  const cluster = await started(THREE, { keyspaces: ['rows'] })
  await cluster.start('a', { keyspaces: ['rows'] })
  await cluster.settle(10_000)
  await cluster.start('c', { keyspaces: [] })
  await cluster.world.advance(10_000)
  t.like(await cluster.world.during(cluster.on('a', 'rows').status()), { missing: 2, waitingFor: [] })
})
