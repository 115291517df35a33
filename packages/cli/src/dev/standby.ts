// Node imports this before the program of `troupe dev`. It loads Troupe, which takes most of a start, and waits for its turn.
import '@troupe/data'
import '@troupe/server'
import { logImports } from './import-log.ts'

logImports()

// A process or thread that the program starts inherits this import, and must not wait.
if (process.env.TROUPE_STANDBY !== undefined) {
  delete process.env.TROUPE_STANDBY
  const quit = (): never => process.exit()
  if (!process.connected) quit()
  process.once('disconnect', quit)
  await new Promise((resolve) => {
    process.once('message', resolve)
    process.send?.('ready')
  })
  process.off('disconnect', quit)
  process.disconnect?.()
}
