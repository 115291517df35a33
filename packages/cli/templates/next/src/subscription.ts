import { type Protocol, protocol } from 'troupe'
import type { Entities } from 'troupe/data'
import { FinalError, type Queue, type Workflow, workflow } from 'troupe/workflows'
import type { Mail } from './mail.ts'
import type { Tenant } from './protocol.ts'

export const PERIOD_MS = 30 * 86_400_000

/** The customer has paid, so the run continues by itself after any outage. */
const PERSISTENT = { attempts: Number.POSITIVE_INFINITY }

export interface Payment {
  team: string
  cents: number
  paidMs: number
}

/** The id of a run is the id of its payment. */
export interface Subscription {
  run: (payment: Payment) => void
}
export const Subscriptions: Protocol<Subscription> = protocol<Subscription>('subscription')

/** One paid period. After a crash or a deployment, the function continues after its last saved step. */
export function subscription(tenants: Entities<Tenant>, mails: Queue<Mail>): Workflow<Subscription> {
  return workflow(
    Subscriptions,
    async (ctx, { team, cents, paidMs }) => {
      const untilMs = paidMs + PERIOD_MS
      const to = await ctx.step('upgrade', () => tenants.get(team).ask('upgrade', untilMs), PERSISTENT)
      // The dashboard lists failed runs, so the payment is not overlooked.
      if (to === null) throw new FinalError(`the payment is for the team ${team}, which does not exist`)

      // The id of a step is the same in each attempt, so the queue adds each mail once.
      const mail = (step: string, subject: string, text: string) =>
        ctx.step(step, async ({ id }) => void (await mails.add({ to, subject, text }, { id })), PERSISTENT)
      await mail('receipt', 'Your receipt', `${team} has paid $${(cents / 100).toFixed(2)} for the pro plan.`)

      await ctx.sleep('period', new Date(untilMs))
      const hasEnded = await ctx.step('expire', () => tenants.get(team).ask('expire', untilMs), PERSISTENT)
      if (hasEnded) await mail('farewell', 'Your pro plan has ended', `${team} is back on the free plan.`)
    },
    // An unexpected error blocks the run until you deploy a fix. Without this option, the run would fail.
  )
}
