import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'

/** The latest ports that were returned. Their users may not listen yet. */
const given = new Set<number>()
const MAX_GIVEN = 1_000

/** A free port below the ephemeral ports, so that no outgoing connection takes it while its process restarts. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = randomInt(10_000, 32_000)
    if (given.has(port)) continue
    given.add(port)
    if (given.size > MAX_GIVEN) given.delete(given.values().next().value!)
    const listener = createServer().listen(port, '127.0.0.1')
    try {
      await once(listener, 'listening')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') continue
      throw error
    }
    await once(listener.close(), 'close')
    return port
  }
}
