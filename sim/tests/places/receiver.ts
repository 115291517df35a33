import { actor, type Protocol, protocol } from '@troupe/core'
import { type Output, output } from '@troupe/core/rx'
import { threaded } from '@troupe/core/threads'

export const CAPACITY = 8

/** The actor that the contract of places runs everywhere. */
export interface Receiver {
  echo: (value: unknown) => unknown
  /** Changes its payload. */
  increment: (counter: { count: number }) => number
  fail: () => void
  note: (n: number) => void
  /** Notes a number slowly. */
  work: (n: number) => Promise<number>
  pause: (ms: number) => Promise<void>
  /** Each number with the time of its turn, on a clock that all threads share. */
  noted: () => readonly (readonly [n: number, atNs: bigint])[]
  rows: Output<number>
  /** Publishes so many rows, and completes the output. */
  dump: (count: number) => void
}
export const Receiver: Protocol<Receiver> = protocol<Receiver>('places.receiver')

const receiverOf = (token: Protocol<Receiver>) =>
  actor(token, (ctx) => {
    const noted: [number, bigint][] = []
    const note = (n: number): void => void noted.push([n, process.hrtime.bigint()])
    const rows = output(ctx, 'rows')
    return {
      echo: (value) => value,
      increment: (counter) => ++counter.count,
      fail: () => ctx.replyError(Object.assign(new RangeError('too far'), { code: 'FAR' })),
      note,
      async work(n) {
        note(n)
        await ctx.sleep(1)
        return n
      },
      pause: (ms) => ctx.sleep(ms),
      noted: () => noted,
      rows: rows.handler,
      dump(count) {
        for (let n = 0; n < count; n++) rows.next(n)
        rows.complete()
      },
    }
  })

export const receiver = receiverOf(Receiver)
export const inThread = threaded(import.meta.url, receiver)
export const inNarrowThread = threaded(import.meta.url, receiverOf(protocol('places.narrow')), { maxQueued: CAPACITY })
