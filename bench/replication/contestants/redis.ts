import { freePort } from '@troupe/test-tools/free-port'
import { createClient } from 'redis'
import type { Contestant } from '../contestant.ts'
import { killAll, spawnServer } from '../processes.ts'

/** A single redis-server that syncs its log before it answers, with the official client. */
export const contestant: Contestant = {
  async start(folder) {
    const port = await freePort()
    const options = { port, bind: '127.0.0.1', dir: folder, appendonly: 'yes', appendfsync: 'always', save: '' }
    const server = spawnServer(
      'redis-server',
      Object.entries(options).flatMap(([option, value]) => [`--${option}`, String(value)]),
    )
    const client = createClient({ socket: { host: '127.0.0.1', port } })
    // The client reconnects by itself, also while the server starts.
    client.on('error', () => {})
    await client.connect()
    return {
      put: async (key, value) => void (await client.set(key, value)),
      get: async (key) => (await client.get(key)) ?? undefined,
      async stop() {
        client.destroy()
        await killAll([server])
      },
    }
  },
}
