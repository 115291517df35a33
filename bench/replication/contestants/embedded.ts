import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { keyspace } from '@troupe/data'
import type { Contestant } from '../contestant.ts'

/** A keyspace of one node with a disk, used by its own process. */
export const contestant: Contestant = {
  async start(folder) {
    const system = await createSystem({ name: 'a', log: false })
    const rows = keyspace<string>(system, 'bench', { disk: nodeDisk(folder) })
    return {
      put: async (key, value) => void (await rows.put(key, value)),
      get: async (key) => (await rows.get(key))?.value,
      stop: () => system.stop(),
    }
  },
}
