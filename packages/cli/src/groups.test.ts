// [slow] [real time]
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { serveConsole } from '@troupe/console'
import { createSystem } from '@troupe/core'
import { keyspace, store } from '@troupe/data'
import test from 'ava'
import { replicaGroup } from 'troupe/strategies/replication'
import { memoryNetwork } from 'troupe/transport-memory'
import { called, emptyFolder } from './testing/called.ts'

function counter() {
  let sum = 0
  return {
    apply: (n) => (sum += n),
    query: () => sum,
    snapshot: () => sum,
    restore(saved) {
      sum = saved
    },
  }
}

/** The first node has the console, and no replica of the group. @param zones one letter for each further node, if there is a store */
async function served(t, names, zones, copies = 1) {
  t.timeout(120_000)
  const network = memoryNetwork()
  const systems = []
  for (const name of names) {
    const seeds = systems.map(({ address }) => address)
    const options = { name, seeds, transport: network.transport(), membership: { foundAfterMs: 100 } }
    const system = await createSystem({ askTimeoutMs: 60_000, log: false, ...options })
    systems.push(system)
  }
  t.teardown(() => Promise.all(systems.map((system) => system.stop())))
  const consoles = await Promise.all(systems.map((one) => serveConsole(one, { token: 'secret', allowActions: true })))
  const [group] = systems.map((system, i) => {
    if (zones !== undefined) store(system, { zone: zones[i - 1], copies })
    return replicaGroup(system, 'sum', counter, { inMemory: true, holdsCopies: i > 0 })
  })
  const rowsOf = (system, i) =>
    keyspace(system, 'rows', { inMemory: true, shards: 1, holdsCopies: copies === 1 || i > 0 })
  if (zones !== undefined) await systems.map(rowsOf)[0].put('key', 1)
  const holders = async () =>
    (await group.ask('status')).replicas.filter(({ state }) => state === 'current').map(({ node }) => node)
  await group.ask('write', 5)
  while ((await holders()).length < 3) await sleep(50)
  const folder = emptyFolder(t)
  const [{ url }] = consoles
  const troupe = (...args) => called(args, { env: { TROUPE_CONSOLE: url, TROUPE_TOKEN: 'secret' }, folder })
  return { group, holders, folder, troupe, url, network, systems }
}

test('the command backs up, deletes and restores a replica group', async (t) => {
  const { group, folder, troupe } = await served(t, 'wabc')
  const file = join(folder, 'sum.backup')
  t.regex((await troupe('backup', '--group', 'sum', file)).out, /^Backed up replica group sum \(\d+ bytes\), as of 20/)
  t.regex((await troupe('restore', '--group', 'sum', '--check', file)).out, /^The backup is intact/)
  t.regex((await troupe('restore', '--check', file)).err, /pass --group NAME/)
  t.regex((await troupe('backup', '--group', 'other', file)).err, /has joined: sum/)
  await group.ask('write', 1)
  t.regex((await troupe('restore', '--group', 'sum', file)).err, /already has writes; pass --force/)
  t.is((await troupe('restore', '--group', 'sum', '--force', file)).status, 0)
  t.is(await group.ask('query'), 5)

  t.regex((await troupe('delete-group', 'sum')).err, /Pass --yes/)
  t.is((await troupe('delete-group', 'sum', '--yes')).status, 0)
  t.is(await group.ask('query'), 0)
  t.like(JSON.parse((await troupe('restore', '--group', 'sum', '--json', file)).out), { group: 'sum' })
  t.is(await group.ask('query'), 5)
})

for (const [where, zones] of [
  ['without a store', undefined],
  ['beside a store', 'xxyy'],
])
  test(`drain, remove, the status and the metrics cover a replica group ${where}`, async (t) => {
    const { holders, troupe, url } = await served(t, 'wabcd', zones)
    const metrics = await (await fetch(`${url}/metrics`, { headers: { authorization: 'Bearer secret' } })).text()
    for (const line of ['ready{group="sum"} 1', 'missing_copies{group="sum"} 0', 'at_risk{group="sum"} 0'])
      t.true(metrics.includes(`troupe_group_${line}`), line)
    t.is(/replica group sum .*losing zone . would stop it/.test((await troupe('status')).out), zones !== undefined)

    if (zones !== undefined) {
      t.regex((await troupe('backup', 'store.backup')).out, /rows \(1 row\), replica group sum \(\d+ bytes\)/)
      t.regex((await troupe('restore', '--group', 'sum', '--check', 'store.backup')).out, /intact.* replica group sum/)
    }

    const [removed, kept] = await holders()
    t.regex((await troupe('remove', removed)).out, /has no replicas/)
    t.false((await holders()).includes(removed))
    t.regex((await troupe('drain', '--replicas', kept)).err, /sum keeps its replica on . until you add a node/)
    t.regex((await troupe('status')).out, /replica group sum .*drained: ., ./)
    await troupe('undrain', kept)

    const refused = await troupe('remove', kept)
    t.regex(refused.err, zones === undefined ? /needs 3 replicas.*pass --force/ : /group "?sum/)
    t.is(refused.status, 1)
  })

test('remove says that a group has given up a node that the store refuses for lack of a quorum', async (t) => {
  const { troupe, network, systems } = await served(t, 'wabc', 'xyz', 3)
  const isPlaced = ({ missing, nodes }) => missing === 0 && nodes.filter(({ copies }) => copies > 0).length === 3
  while (!isPlaced(await store(systems[0]).status())) await sleep(50)
  const [, , ...lost] = systems
  for (const one of lost) for (const other of systems) if (one !== other) network.cut(one.address, other.address)
  while (!/cannot reach b .*, c /.test((await troupe('status')).out)) await sleep(200)
  // The minority rejoins at about this time, so a may be out of reach for a moment too.
  let removal = await troupe('remove', 'b', '--force')
  while (/keeps its replica on b.*cannot reach a /.test(removal.err)) removal = await troupe('remove', 'b', '--force')
  const { status, err } = removal

  t.regex(err, /Replica group sum has given up b.*cannot reach (a \S+, )?c /)
  t.regex(err, /have no quorum/)
  t.is(status, 1)
})
