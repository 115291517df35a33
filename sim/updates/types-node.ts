/** A server of the test of types that come and go. It runs on this version and on the previous release. */
import { protocol } from '@troupe/core'
import { entities, entity } from '@troupe/data'
import { startServer } from '@troupe/server'
import { serveCommands } from '@troupe/test-tools/commands'
import { releaseOptions } from './release-options.ts'

interface Counter {
  add: (n: number) => number
}

export interface Commands {
  /** @returns the new sum of a coupon */
  add(key: string, n: number): Promise<number>
}

const counter = (name: string) =>
  entity(protocol<Counter>(name), (ctx) => {
    const state = ctx.state({ sum: 0 })
    return { add: (n) => (state.sum += n) }
  })

const system = await startServer({ ...releaseOptions, server: null, admit: () => null })
entities(system, counter('order'))
const coupons = process.env.HAS_COUPONS === 'yes' ? entities(system, counter('coupon')) : null
await serveCommands<Commands>({ add: (key, n) => coupons!.get(key).ask('add', n, { timeoutMs: 60_000 }) })
