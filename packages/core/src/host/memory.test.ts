import test from 'ava'
import { heapLimitOf, hostMemory } from './memory.ts'

const MIB = 1024 * 1024

test('the limit of the heap is that of the last flag, and otherwise leaves room for the young generation', (t) => {
  t.is(heapLimitOf('--max-old-space-size=512 --import x --max_old_space_size=64', 112 * MIB), 64 * MIB)
  t.is(heapLimitOf('', 1_600 * MIB), 1_500 * MIB)
  t.is(heapLimitOf('--max-old-space-size=4096', 160 * MIB), 150 * MIB, 'a worker thread with a lower limit')
})

test('a resident size that cannot be read is unknown', (t) => {
  const read = hostMemory()
  t.true(read().resident.usedBytes > MIB)
  const { rss } = process.memoryUsage
  process.memoryUsage.rss = () => {
    throw new Error('ENOENT: no such file or directory, uv_resident_set_memory')
  }
  try {
    t.is(read().resident, null)
  } finally {
    process.memoryUsage.rss = rss
  }
})
