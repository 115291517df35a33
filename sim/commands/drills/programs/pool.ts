import { actor, protocol, type Ref } from '@troupe/core'
import type { DrillOptions } from '@troupe/testkit'
import { CONNECTIONS, Database } from '../database.ts'
import { range, startSystem } from '../program.ts'

type Session = { save: (visit: number) => void }
type Rates = { update: () => void; get: () => number }
type App = { readonly sessions: readonly Ref<Session>[]; readonly rates: Ref<Rates> }

/**
 * Many actors before one small pool of connections. Some pages also read forty exchange rates from one actor, which the batch updates.
 */
export function pool(): DrillOptions<App> {
  const database = new Database(200)
  return {
    async start(node) {
      const system = await startSystem(node, { seeds: node.others })
      const query = database.poolOf(node)
      const session = actor(
        protocol<Session>('session'),
        () => ({
          save: (visit) => query((rows) => void rows.set(`visit-${visit}`, 1)),
        }),
        { maxInFlight: CONNECTIONS },
      )
      const rates = actor(protocol<Rates>('rates'), (ctx) => ({ update: () => ctx.sleep(250), get: () => 1 }))
      return { sessions: range(499).map(() => system.spawn(session)), rates: system.spawn(rates) }
    },
    async request({ sessions, rates }, index) {
      if (index % 100 === 0) await Promise.all(range(40).map(() => rates.ask('get')))
      await sessions[index % sessions.length]!.ask('save', index)
    },
    countLost: (_, answered) => answered.filter((index) => !database.rows.has(`visit-${index}`)).length,
    perSecond: 15,
    capacity: database.perSecond,
    batch: { size: 240, inFlight: 8, request: ({ rates }) => rates.ask('update') },
    slowDatabase: () => database.slowDown(),
    mayFail: ({ part }) => part === 'database',
  }
}
