// A program that tells five numbers to the node at the given address, and exits without stopping its system.
import { createSystem, protocol } from '@troupe/core'
import { webSocketTransport } from '@troupe/transport-ws'

const system = await createSystem({ name: 'sender', transport: webSocketTransport(), heartbeatMs: 60_000, log: false })
await system.connect(process.argv[2]!)
const sink = await system.find(protocol<{ put: (n: number) => void }>('sink'), { timeoutMs: 60_000 })
await sink.ask('put', 0, { timeoutMs: 60_000 })
for (const n of [1, 2, 3, 4, 5]) {
  sink.tell('put', n)
  await Promise.resolve()
}
process.exit(0)
