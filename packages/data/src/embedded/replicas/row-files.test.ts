import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { exportBackup, readFolders } from '../../index.ts'
import { ASK } from '../../testing/simulated.ts'
import { SimulatedRows } from '../../testing/simulated-rows.ts'
import { type Program, StoreCluster } from '../../testing/store-cluster.ts'

const VALUE = 'x'.repeat(2_000) as never

/** Nodes whose rows are in files, with a budget that about twenty rows fill. */
async function started(names: string) {
  const drives = Object.fromEntries([...names].map((name) => [name, new SimulatedRows()]))
  const program: Program = {
    minMembers: Math.min(2, names.length),
    store: (name, system) => ({ rows: drives[name]!.mount(system), memoryBytes: 256 * 1024 }),
  }
  const cluster = await StoreCluster.start(names, program)
  const write = async (from: number, to: number) => {
    for (let i = from; i < to; i++) await cluster.during(cluster.on('a').put(`k${i}`, VALUE, ASK))
  }
  const snapshots = (name: string) => [...cluster.world.files(name)].filter(([file]) => /snapshot\.\d+$/.test(file))
  await write(0, 120)
  return { cluster, drives, program, write, snapshots }
}

slowTest(
  'a node that has crashed continues from its row file, and reads neither its snapshot nor its archive',
  async (t) => {
    const { cluster, drives, program, snapshots } = await started('a')
    t.is(snapshots('a').length, 2)
    // A crash during a checkpoint would leave the file without its seal.
    await cluster.world.advance(300)
    cluster.world.crash('a')
    let readBytes = 0
    const disk: Program['disk'] = (own) => ({
      list: () => own.list(),
      rename: (from, to) => own.rename(from, to),
      remove: (name) => own.remove(name),
      sync: () => own.sync(),
      async open(name, options) {
        const file = await own.open(name, options)
        const read = file.read.bind(file)
        if (name.includes('snapshot'))
          file.read = async (at, length) => {
            readBytes += length
            return read(at, length)
          }
        return file
      },
    })
    await cluster.start('a', { ...program, disk })

    t.is(await cluster.count('a'), 120)
    t.deepEqual(drives.a!.counts, { reopened: 1, doubted: 0 })
    t.true(readBytes > 0 && readBytes < 5_000, `${readBytes} bytes were read`)
  },
)

slowTest('a single node rebuilds a corrupt row file from its snapshot and archive, and no read fails', async (t) => {
  const { cluster, drives, program } = await started('a')
  await cluster.stop('a')
  drives.a!.files[0]!.corrupt = new Set(['rk7'])
  await cluster.start('a', program)

  t.is((await cluster.during(cluster.on('a').get('k7', ASK)))?.value, VALUE)
  t.is(await cluster.count('a'), 120)
  t.regex(cluster.log.join('\n'), /the file is corrupt .* rebuilt from the snapshot/)
})

slowTest('a replica that was offline gets the archived entries, and not the snapshot [release]', async (t) => {
  const { cluster, program, write, snapshots } = await started('abc')
  await cluster.stop('c')
  const [[before] = []] = snapshots('c')
  await write(120, 200)
  await cluster.start('c', program)
  await cluster.settle()

  t.is(snapshots('c')[0]?.[0], before)
  await cluster.stop('b')
  await write(200, 201)
  t.is(await cluster.count('c'), 201)
})

slowTest('a leader replaces a corrupt archive by a snapshot, and the lagging replica catches up', async (t) => {
  const { cluster, program, write, snapshots } = await started('abc')
  await cluster.stop('c')
  await write(120, 200)
  await cluster.stop('ab')
  for (const name of 'ab') {
    const [file, bytes] = snapshots(name).at(-1)!
    cluster.world.setFiles(name, new Map(cluster.world.files(name)).set(file, bytes.slice().fill(0, 500, 600)))
  }
  await cluster.start('abc', program)
  await cluster.settle()

  t.regex(cluster.log.join('\n'), /cannot read archived entries/)
  await cluster.stop('b')
  t.is(await cluster.count('c'), 200)
})

slowTest('a node can stop at any moment of a checkpoint', async (t) => {
  const { cluster, program } = await started('a')
  for (let ms = 0; ms < 24; ms += 2) {
    await cluster.during(cluster.on('a').put('large', 'x'.repeat(60_000) as never, ASK))
    await cluster.world.advance(ms)
    await cluster.restart('a', program)
  }
  t.is(await cluster.count('a'), 121)
})

slowTest('an empty replica gets the snapshot, and then the archived entries', async (t) => {
  const { cluster, drives, program } = await started('abc')
  await cluster.stop('c')
  cluster.world.setFiles('c', new Map())
  await cluster.start('c', program)
  await cluster.settle(120_000)

  t.true(drives.c!.files.some(({ entries }) => entries.has('rk90')))
})

slowTest('a node with its rows in memory opens an archive, and replaces it by a snapshot of format 1', async (t) => {
  const { cluster, program, snapshots } = await started('a')
  await cluster.restart('a', { ...program, store: () => ({ rows: 'memory' }) })
  await cluster.settle()

  t.is(snapshots('a').length, 1)
  t.is(await cluster.count('a'), 120)
})

slowTest('the folder of a stopped node has all rows without its row files', async (t) => {
  const { cluster, program } = await started('a')
  await cluster.restart('a', { ...program, lateMs: 1e9 })
  const recovery = await cluster.during(readFolders({ a: cluster.disk('a') }))

  const lines: string[] = []
  const read = async () => {
    for await (const line of exportBackup(recovery.backup())) lines.push(line)
  }
  await cluster.during(read())

  t.is(lines.filter((line) => line.includes('xxx')).length, 120)
})

slowTest('a node warns when its budget is a large part of a nearly full heap, and refuses nothing', async (t) => {
  const { cluster, program, write } = await started('a')
  const heap = { usedBytes: 1_600_000, limitBytes: 2_000_000 }
  await cluster.restart('a', { ...program, memory: () => () => ({ heap, resident: null }) })
  await write(120, 200)

  t.regex((await cluster.health('a')).problem ?? '', /is low on memory: its heap .* --max-old-space-size/)
  t.is(await cluster.count('a'), 200)
})

test('a store refuses a budget that is probably meant as megabytes', async (t) => {
  const start = new StoreCluster().start('a', { store: () => ({ memoryBytes: 512 }) })
  await t.throwsAsync(start, { message: /memoryBytes.*65536/ })
})
