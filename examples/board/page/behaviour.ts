/** Runs the behaviour contract of actors in the browser that loads this file. Nodes run the same contract. */

import { behaviourContract } from '@troupe/core/testing/internal'
import { stringify } from 'fast-check'
import { createSystem } from 'troupe/client'
import type { Assertions, TestFunction } from 'troupe/testing'

const promises: (readonly [title: string, run: (t: Assertions) => Promise<void>])[] = []
const declare = (title: string, run: (t: Assertions) => Promise<void>): void => void promises.push([title, run])

behaviourContract(
  Object.assign(declare, { skip: declare }) satisfies TestFunction,
  'tab',
  async () => {
    const system = await createSystem({ name: 'tab', log: false, askTimeoutMs: 60_000 })
    return { here: system, there: system, close: () => system.stop() }
  },
  { oneNode: true },
)

function assert(holds: boolean, actual: unknown, expected: unknown, message = ''): void {
  if (holds) return
  const [found, wanted] = [actual, expected].map((value) => stringify(value).slice(0, 500))
  throw new Error(`${message}: ${found} instead of ${wanted}`)
}
const assertions: Assertions = {
  is: (actual, expected, message) => assert(Object.is(actual, expected), actual, expected, message),
  deepEqual: (actual, expected, message) =>
    assert(stringify(actual) === stringify(expected), actual, expected, message),
  true: (actual, message) => assert(actual === true, actual, true, message),
}

/** How many promises there are, and why those are broken that are. */
export interface Verdict {
  readonly promises: number
  readonly broken: readonly string[]
}

async function judge(): Promise<Verdict> {
  const broken: string[] = []
  for (const [title, run] of promises) await run(assertions).catch((error) => broken.push(`${title}: ${error}`))
  return { promises: promises.length, broken }
}

Reflect.set(globalThis, 'verdict', judge())
