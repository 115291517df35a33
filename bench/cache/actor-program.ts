import { createSystem } from '@troupe/core'
import { type CacheOptions, cache, MemoryStore } from '@troupe/strategies/caching'

const IN_FLIGHT = 64
const ENTRIES = 1_000

export type Case = 'hit' | 'miss' | 'missWithSignal'

/** Returns the CPU time of one `get`, in ns. */
export async function measure(name: Case, count: number): Promise<number> {
  const system = await createSystem({ name: 'bench', log: false })
  const options: CacheOptions<string> = {
    load: name === 'missWithSignal' ? async (key, signal) => (signal.aborted ? undefined : key) : async (key) => key,
  }
  const ref = system.spawn(cache<string>(new MemoryStore({ maxEntries: ENTRIES }), options))
  const keys = Array.from({ length: name === 'hit' ? ENTRIES / 2 : count }, (_, i) => `key:${i}`)
  if (name === 'hit') await ref.ask('getMany', keys)
  let next = 0
  const caller = async (): Promise<void> => {
    while (next < count) await ref.ask('get', keys[next++ % keys.length]!)
  }
  const before = process.cpuUsage()
  await Promise.all(Array.from({ length: IN_FLIGHT }, caller))
  const used = process.cpuUsage(before)
  await system.stop()
  return ((used.user + used.system) * 1_000) / count
}
