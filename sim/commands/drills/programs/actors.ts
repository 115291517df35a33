import { actor, protocol, type Ref } from '@troupe/core'
import { balancer, RoundRobin } from '@troupe/strategies/balancing'
import type { DrillOptions } from '@troupe/testkit'
import { range, startSystem } from '../program.ts'

const SEATS_MS = 50
const PRINT_MS = 100

type Seats = { find: () => void; hold: () => void }
type Visitor = { book: () => void }
type Printer = { print: () => void; progress: () => number }
type App = { readonly visitors: readonly Ref<Visitor>[]; readonly printer: Ref<Printer> }

const FARES = range(3).map((i) => protocol<{ quote: () => number }>(`fares-${i}`))

/**
 * Plain actors on nodes that are joined by seeds alone. A booking asks another node for a fare, and then asks one local actor twice.
 * The batch prints tickets, while some pages ask for its progress with a short timeout.
 */
export function actors(): DrillOptions<App> {
  return {
    async start(node) {
      const system = await startSystem(node, { seeds: node.others })
      // Each node offers two of the three services, and uses the third.
      const used = FARES[Number(node.name.slice(1)) % FARES.length]!
      for (const Fares of FARES)
        if (Fares !== used) system.register(Fares, system.spawn(actor(Fares, () => ({ quote: () => 1 }))))
      const fares = system.spawn(balancer({ follow: used, strategy: new RoundRobin(), idempotent: ['quote'] }))
      const seats = system.spawn(
        actor(protocol<Seats>('seats'), (ctx) => {
          const work = (): Promise<void> => ctx.sleep(SEATS_MS / 2 + node.random.below(SEATS_MS + 1))
          return { find: work, hold: work }
        }),
      )
      const visitor = actor(
        protocol<Visitor>('visitor'),
        (ctx) => ({
          async book() {
            await ctx.ask(fares, 'quote')
            await ctx.ask(seats, 'find')
            await ctx.ask(seats, 'hold')
          },
        }),
        { maxInFlight: 8 },
      )
      const printer = actor(protocol<Printer>('printer'), (ctx) => ({
        print: () => ctx.sleep(PRINT_MS),
        progress: () => 0,
      }))
      return { visitors: range(499).map(() => system.spawn(visitor)), printer: system.spawn(printer) }
    },
    async request({ visitors, printer }, index) {
      // The page does without the progress if that is late.
      if (index % 50 === 0) void printer.ask('progress', undefined, { timeoutMs: 2_500 }).catch(() => null)
      await visitors[index % visitors.length]!.ask('book')
    },
    perSecond: 10,
    capacity: (3 * 1_000) / (2 * SEATS_MS),
    // Each ask waits for 4 s of its 5 s.
    batch: { size: 600, inFlight: 4_000 / PRINT_MS, request: ({ printer }) => printer.ask('print') },
  }
}
