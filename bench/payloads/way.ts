import type { PayloadKey } from './shapes.ts'

/** Runs an operation `count` times at once. Resolves with the last payload that has arrived, if the operation returns one. */
export type Operation = (key: PayloadKey, count: number) => Promise<unknown>

export const OPERATIONS = ['ask', 'tell', 'output', 'hit', 'encode', 'decode'] as const

export type OperationName = (typeof OPERATIONS)[number]

/** Troupe's way or the plain way to reach one place. Both ends are in this process. */
export interface Way {
  readonly operations: Partial<Record<OperationName, Operation>>
  close(): unknown
}

export const HOST = '127.0.0.1'

export async function concurrently(count: number, request: () => Promise<unknown>): Promise<unknown> {
  return (await Promise.all(Array.from({ length: count }, request))).at(-1)
}

/** Collects published values. */
export class Arrivals {
  #left = 0
  #resolve: (last: unknown) => void = () => {}

  /** Resolves with the last of the next `count` values. */
  expect(count: number): Promise<unknown> {
    this.#left = count
    return new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  readonly add = (value: unknown): void => {
    if (--this.#left === 0) this.#resolve(value)
  }
}
