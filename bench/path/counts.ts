/** Counts the work of this process. Unlike times, these figures hardly depend on the machine and on its load. */
import { Session } from 'node:inspector/promises'
import { Socket } from 'node:net'
import { getHeapStatistics } from 'node:v8'
import type { ActorSystem } from '@troupe/core'

/** The totals of the process so far. */
export type Counts = Readonly<Record<'messages' | 'allocated bytes' | 'socket writes', number>>
/** The calls of the process since the last count. */
export type Calls = Readonly<Record<'asks' | 'function calls', number>>

/** The systems of this process, whose messages count. */
export const systems: ActorSystem[] = []

let writes: number | null = null
let profiler: Session | null = null

export function counts(): Counts {
  return {
    messages: systems.reduce((sum, system) => sum + system.stats().messagesHandled, 0),
    'allocated bytes': getHeapStatistics().total_allocated_bytes,
    'socket writes': socketWrites(),
  }
}

/** The first call switches V8's optimizer off, so measure all else before it. */
export async function calls(): Promise<Calls> {
  if (profiler === null) {
    profiler = new Session()
    profiler.connect()
    await profiler.post('Profiler.enable')
    await profiler.post('Profiler.startPreciseCoverage', { callCount: true })
  }
  const { result } = await profiler.post('Profiler.takePreciseCoverage')
  const called = result.flatMap(({ functions }) => functions)
  const total = (functions: typeof called): number => functions.reduce((sum, { ranges }) => sum + ranges[0]!.count, 0)
  // A bundler may put an underscore before the name of a class.
  const asks = called.filter(({ functionName }) => /^_?PendingAsk$/.test(functionName))
  return { asks: total(asks), 'function calls': total(called) }
}

/** Counts from its first call, so that timed rounds run unchanged code. */
export function socketWrites(): number {
  if (writes !== null) return writes
  writes = 0
  for (const name of ['_write', '_writev'] as const) {
    const write = Socket.prototype[name]!
    Socket.prototype[name] = function (this: Socket, ...args: unknown[]): void {
      writes!++
      Reflect.apply(write, this, args)
    }
  }
  return writes
}
