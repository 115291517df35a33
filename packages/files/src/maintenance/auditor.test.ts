// [slow]
import { faultsOf } from '@troupe/console'
import { World } from '@troupe/testkit'
import test from 'ava'
import { MemoryBlocks } from '../blocks/blocks.ts'
import { FileSystem } from '../file-system.ts'
import { blockIdOf } from '../model/block.ts'
import { joinStoredNames } from '../names/rows.ts'
import { startStorage } from './storage.ts'

const CONTENT = Buffer.alloc(10_000)
const ID = blockIdOf(CONTENT)

/** One simulated node with one file, after its first audit. */
async function audited() {
  const world = new World({ seed: 1 })
  let parts = null
  world.add('a', async (node) => {
    const system = await node.createSystem({ membership: { minMembers: 1 } })
    const names = joinStoredNames(system, true)
    const blocks = new MemoryBlocks(system.clock)
    startStorage(system, { names, blocks, minCopies: 1, timing: { settleMs: 5_000 } })
    parts = { system, names, blocks, files: new FileSystem({ system, names }, 1) }
  })
  await world.start()
  await world.advance(2_000)
  await world.during(parts.files.put('file', [CONTENT], 'text/plain'))
  const faultsAfter = async (ms) => {
    await world.advance(ms)
    const faults = await world.during(faultsOf(parts.system))
    return faults.flatMap(({ kind, cause }) => (kind.startsWith('files-') ? [cause] : [])).join()
  }
  await world.advance(10_000)
  return { ...parts, world, faultsAfter }
}

test.serial('a loss that escapes one audit is found by the next, and a new replica ends the fault', async (t) => {
  const { blocks, faultsAfter } = await audited()
  await blocks.remove(ID)
  t.regex(await faultsAfter(30_000), /1 file: "file"/)
  await blocks.write(ID, CONTENT)
  t.is(await faultsAfter(30_000), '')
})

test.serial('two clean audits hold for ten minutes [release]', async (t) => {
  const { blocks, faultsAfter } = await audited()
  t.is(await faultsAfter(60_000), '')
  await blocks.remove(ID)
  t.is(await faultsAfter(500_000), '')
  t.regex(await faultsAfter(130_000), /1 file: "file"/)
})

test.serial('a noticed loss is audited before the next period, and deleting the file ends the fault', async (t) => {
  const { world, files, blocks, faultsAfter } = await audited()
  t.is(await faultsAfter(60_000), '')
  await blocks.remove(ID)
  blocks.onLoss(ID, 'missing')
  t.regex(await faultsAfter(6_000), /1 file: "file"/)
  await world.during(files.remove('file'))
  t.is(await faultsAfter(30_000), '')
})

test.serial('an audit that fails for a minute is a fault until one succeeds', async (t) => {
  const { names, faultsAfter } = await audited()
  const { get } = names
  names.get = () => Promise.reject(new Error('no names'))
  t.is(await faultsAfter(45_000), '')
  t.regex(await faultsAfter(45_000), /audit of the files keeps failing.*no names/)
  names.get = get
  t.is(await faultsAfter(30_000), '')
})
