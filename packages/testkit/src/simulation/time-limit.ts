import { withoutIsolation } from '@troupe/core/internal/kernel'
import { giveUpEncoding } from '@troupe/core/testing/internal'

interface Script {
  runInContext(context: object, options: { readonly timeout: number }): unknown
}

/** The part of Node's `vm` that is used here. It is the only way to interrupt synchronous code. */
interface Vm {
  createContext(globals: object): object
  readonly Script: new (code: string) => Script
}

const vm = (process as { getBuiltinModule?: (id: string) => unknown }).getBuiltinModule?.('vm') as Vm | undefined
const call: { run: () => unknown } = { run: () => undefined }
/** Created at the first use, which takes 0.5 ms. */
let context: object | null = null
let script: Script | null = null

/**
 * Runs `work`, and interrupts it after `limitMs` of real time, even in a loop or in promise jobs that never end. The
 * interrupted code just stops: none of its `catch` and `finally` blocks run. Costs 0.1 ms. Without
 * `process.getBuiltinModule` there is no limit.
 *
 * @param interrupted makes the error that is thrown if it was interrupted
 */
export function withinTime<T>(limitMs: number, interrupted: () => Error, work: () => T): T {
  if (vm === undefined || limitMs === Number.POSITIVE_INFINITY) return work()
  context ??= vm.createContext(call)
  script ??= new vm.Script('run()')
  call.run = work
  try {
    return withoutIsolation(() => script!.runInContext(context!, { timeout: limitMs })) as T
  } catch (error) {
    if ((error as { code?: unknown } | null)?.code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT') throw error
    giveUpEncoding()
    throw interrupted()
  } finally {
    call.run = () => undefined
  }
}
