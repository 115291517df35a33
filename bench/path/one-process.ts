/**
 * Runs all roles of a setup in one process, and prints the counts of each load as JSON. Its clock advances only while
 * the sockets are quiet, so that neither heartbeats nor slices of time make the counts depend on the machine. Start it with `--no-opt --no-maglev --expose-gc`.
 */
import { freePort } from '@troupe/test-tools/free-port'
import { CACHED_ORDERS, orderOf, type Requests, ROLES } from './contestant.ts'
import { type Counts, calls, counts, socketWrites } from './counts.ts'
import { type Setup, startOf } from './troupe.ts'

const REQUESTS = 128
/** The least count of these is printed, because work that is done only once may fall into any round. */
const ROUNDS = 3
const LOADS = { write64: ['write', 64], read64: ['read', 64], write1: ['write', 1], read1: ['read', 1] } as const

let nowMs = 0
const startMs = Date.now()
performance.now = () => nowMs
performance.eventLoopUtilization = () => ({ active: 0, idle: nowMs, utilization: 0 })
Date.now = () => startMs + nowMs
let writesAtTick = 0
setInterval(() => {
  if (socketWrites() === writesAtTick) nowMs++
  writesAtTick = socketWrites()
}, 1)

const ports: Record<string, number> = {}
for (const role of ROLES) ports[role] = await freePort()
const start = startOf(process.argv[2] as Setup)
let requests: Requests = {}
for (const role of ROLES) requests = await start(role, ports, '')

const orders = Array.from({ length: 2 * CACHED_ORDERS }, (_, n) => orderOf(n, false))
let sent = 0
await run('write', 64, orders.length)
await run('read', 64, REQUESTS)

const figures: Record<string, Record<string, number>> = {}
for (const [row, [request, inFlight]] of Object.entries(LOADS)) {
  const least: Record<string, number> = {}
  for (let round = 0; round < ROUNDS; round++) {
    const before: Record<string, number> = exactCounts()
    await run(request, inFlight, REQUESTS)
    for (const [name, total] of Object.entries(exactCounts()))
      least[name] = Math.min(least[name] ?? Number.POSITIVE_INFINITY, (total - before[name]!) / REQUESTS)
  }
  figures[row] = least
}
for (const [row, [request, inFlight]] of Object.entries(LOADS)) {
  await calls()
  await run(request, inFlight, REQUESTS)
  figures[row]!.asks = (await calls()).asks / REQUESTS
}
process.stdout.write(JSON.stringify(figures), () => process.exit())

/** V8 updates its count of allocated bytes in steps, and at each collection. */
function exactCounts(): Counts {
  gc!({ type: 'minor' })
  return counts()
}

async function run(request: string, inFlight: number, count: number): Promise<void> {
  const end = sent + count
  const client = async (): Promise<void> => {
    while (sent < end) await requests[request]!(orders[sent++ % orders.length]!)
  }
  await Promise.all(Array.from({ length: inFlight }, client))
}
