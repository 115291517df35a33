/** One process of the benches `path` and `hops`: `PROGRAM ROLE PORTS PEERS_FOLDER`. It runs loads, and reports what they cost. */
import { closedLoop } from '../types/loads.ts'
import { ORDERS, type Order, orderOf, type Start } from './contestant.ts'
import { calls, counts } from './counts.ts'
import type { Setup } from './troupe.ts'

export interface Load {
  readonly request: 'read' | 'write'
  readonly hasDates: boolean
  readonly inFlight: number
}

/** `fill` writes each order once. */
export type Command =
  'cpu' | 'counts' | 'calls' | { readonly fill: Load } | { readonly run: Load; readonly forMs: number }
export type Program = keyof typeof PROGRAMS

const PROGRAMS = {
  troupe: () => troupe('troupe'),
  actor: () => troupe('actor'),
  backups: () => troupe('backups'),
  awaiting: () => troupe('awaiting'),
  awaitingBackups: () => troupe('awaitingBackups'),
  colocated: () => troupe('colocated'),
  floor: () => import('./floor.ts'),
  moleculer: () => import('./moleculer.ts'),
  grpc: () => import('./grpc.ts'),
  hops: () => import('./hops.ts'),
}

const [program, role, ports, peersFolder] = process.argv.slice(2) as [Program, string, string, string]
process.on('disconnect', () => process.exit())
const { start } = await PROGRAMS[program]()
const requests = await start(role, JSON.parse(ports), peersFolder)
const [plain, dated] = [false, true].map((hasDates) => Array.from({ length: ORDERS }, (_, n) => orderOf(n, hasDates)))
let sent = 0
process.on('message', async (command: Command) => process.send!(await obey(command)))
process.send!('ready')

async function troupe(setup: Setup): Promise<{ readonly start: Start }> {
  const { startOf } = await import('./troupe.ts')
  return { start: startOf(setup) }
}

async function obey(command: Command): Promise<number | object> {
  if (command === 'cpu') {
    const { user, system } = process.cpuUsage()
    return user + system
  }
  if (command === 'counts') return counts()
  if (command === 'calls') return calls()
  if ('run' in command) return closedLoop(() => send(command.run), command.run.inFlight, command.forMs)
  for (let n = 0; n < ORDERS; n += 50)
    await Promise.all(Array.from({ length: 50 }, () => send({ ...command.fill, request: 'write' })))
  return ORDERS
}

async function send({ request, hasDates }: Load): Promise<void> {
  const order = (hasDates ? dated : plain)![sent++ % ORDERS]!
  const answer = await requests[request]!(order)
  if (request === 'read' && (answer as Order).id !== order.id) throw new Error(`${program} did not return ${order.id}`)
}
