import { type ActorSystem, protocol } from '@troupe/core'
import type { Outbox } from '@troupe/data'
import { type StepContext, type WorkflowContext, type WorkflowOptions, workflow, workflows } from '../index.ts'

declare const system: ActorSystem
const Pack = protocol<{ run: (tea: string) => number }>('pack')
const Checkout = protocol<{
  run: (order: { tea: string }) => string
  decide: (yes: boolean) => void
  poke: () => void
}>('checkout')

const checkouts = workflows(
  system,
  workflow(Checkout, async (ctx, { tea }) => {
    const charge = await ctx.step('charge', async ({ id }) => ({ id }), { undo: ({ result }) => result?.id.length })
    ;(await ctx.child('pack', Pack, tea)) satisfies number
    ;(await ctx.waitFor('decide')) satisfies boolean
    ;(await ctx.waitFor('poke', { name: 'again' })) satisfies true
    // @ts-expect-error: a timeout gives null
    ;(await ctx.waitFor('decide', { timeoutMs: 1 })) satisfies boolean
    const event = await ctx.waitFor(['decide', 'poke'])
    if (event.signal === 'decide')
      event.payload satisfies boolean
      // @ts-expect-error: a timeout gives null
    ;(await ctx.waitFor(['decide', 'poke'], { timeoutMs: 1 })).signal
    // @ts-expect-error: the input of the child is a string
    await ctx.child('pack', Pack, 1)
    // @ts-expect-error: run is not a signal
    await ctx.waitFor('run')
    return charge.id
  }),
)

checkouts.run('1', { tea: 'assam' }) satisfies Promise<string>
void checkouts.get('1').signal('poke')
// @ts-expect-error: the payload is a boolean
void checkouts.get('1').signal('decide', 'yes')
// @ts-expect-error: the input lacks the tea
void checkouts.start('1', {})
// @ts-expect-error: the input is missing
void checkouts.start('1')
const Sweep = protocol<{ run: () => void }>('sweep')
const sweep = workflow(Sweep, async () => {})
void workflows(system, sweep).start('1')
void workflows(system, sweep).run('1', undefined, { timeoutMs: 1 })
// @ts-expect-error: the result is a number
workflow(Pack, async (_, tea) => tea)

declare const outbox: Outbox
void outbox.start(Checkout, '1', { tea: 'assam' })
void outbox.start(Sweep, '1')
// @ts-expect-error: the input lacks the tea
void outbox.start(Checkout, '1', {})
const Cart = protocol<{ add: (item: string) => number; clear: () => void }>('cart')
void outbox.tell(Cart, 'ada', 'add', 'tea')
void outbox.tell(Cart, 'ada', 'clear')
// @ts-expect-error: the item is a string
void outbox.tell(Cart, 'ada', 'add', 1)
// @ts-expect-error: a cart is no workflow
void outbox.start(Cart, 'ada')

// A context that a test makes by hand needs no publish, and code that calls it needs no check.
const handMade: StepContext = { id: 'a', attempt: 1, signal: new AbortController().signal }
const report = ({ publish }: StepContext): Promise<void> => publish('half')
void report(handMade)
void report({ ...handMade, publish: async (value) => void String(value) })
// Overloads would admit fakes that return no promise, but would break one of these two.
type Publish = StepContext['publish']
export const spy: Publish = async (...args: Parameters<Publish>): ReturnType<Publish> => handMade.publish(...args)
export const either = (context: StepContext | WorkflowContext<unknown>): unknown => context.publish(1)
const untyped: WorkflowOptions = { version: 2 }
const Reported = protocol<{ run: (order: { customer: string }) => void }>('reported')
workflow(Reported, (ctx) => ctx.step('report', report), untyped)
workflow(Reported, (ctx) => ctx.step('report', ({ publish }) => publish(1)), {
  attributes: { by: (order) => order.customer },
})
workflow(Reported, (ctx) => ctx.step('report', ({ publish }) => publish(1).catch((error) => void error)))
// @ts-expect-error: `publish` returns a promise
handMade.publish(1) satisfies string
const progress = (step: { publish(value: unknown): Promise<void> }): Promise<void> => step.publish(1)
workflow(Reported, (ctx) => ctx.step('report', progress))
workflow(Reported, (ctx) => ctx.step('report', (step) => progress(step)))

// A fake of `ctx.step` needs no publish either, with inferred or declared parameters.
type Step = WorkflowContext<unknown>['step']
export const inferred: Step = (_, work) => Promise.resolve(work({ id: 'a', attempt: 1, signal: handMade.signal }))
export const declared: Step = <T>(_: string, work: (step: StepContext) => T) => Promise.resolve(work(handMade))
export const wrapped: Step = (name, work, options) => inferred(name, work, options)
inferred<number>('explicit', ({ attempt }) => attempt) satisfies Promise<number>
