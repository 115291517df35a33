import { protocol } from '@troupe/core'
import { type Entities, type Entity, entity, query } from '@troupe/data'
import { FinalError, type StepContext, type Workflow, type WorkflowContext, workflow } from '@troupe/workflows'
import { type Rich, richValue, type Signal, type Statement, used } from './script.ts'

export interface Scripted {
  /** `next` is the index of a statement, and `seen` has all values that the function has got. */
  run: (input: { readonly next: number; readonly seen: (Rich | null)[] }) => (Rich | null)[]
  yes: (value: Rich) => void
  no: (value: Rich) => void
}

export interface Account {
  book: (cents: number) => void
  bookings: () => readonly number[]
}

/** The world outside of the function. It outlives a process. */
export interface Outside {
  statements: readonly Statement[]
  accounts: Entities<Account>
  /** The branches whose last step has run. */
  readonly shipped: Set<string>
  sleep(ms: number): Promise<void>
}

const BRIEF_MS = 100

export const account: Entity<Account> = entity(protocol<Account>('account'), (ctx) => {
  const state = ctx.state({ bookings: [] as number[] })
  return { book: (cents) => void state.bookings.push(cents), bookings: query(() => state.bookings) }
})

export function scriptedOf(outside: Outside): Workflow<Scripted> {
  return workflow(protocol<Scripted>('scripted'), async (ctx, { next, seen }) => {
    for (const [i, statement] of outside.statements.entries().drop(next)) {
      if (statement.op === 'anew') return ctx.continueAsNew({ next: i + 1, seen })
      const value = await perform(ctx, outside, statement, `${i}`)
      if (value !== undefined) seen.push(value && used(value))
    }
    return seen
  })
}

async function perform(
  ctx: WorkflowContext<Scripted>,
  outside: Outside,
  statement: Statement,
  name: string,
): Promise<Rich | null | undefined> {
  switch (statement.op) {
    case 'read':
      return ctx.step(name, () => richValue(statement.seed, true))
    case 'charge': {
      const book = (cents: number) => (step: StepContext) =>
        outside.accounts.get('payer').ask('book', cents, { id: step.id })
      return void (await ctx.step(name, book(-statement.cents), { undo: book(statement.cents) }))
    }
    case 'wait':
      return ctx.waitFor(statement.signal, { name })
    case 'race':
      return race(ctx, statement, name)
    case 'hang': {
      const hang = ({ signal }: StepContext): Promise<void> =>
        new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
      return void (await Promise.race([ctx.step(name, hang), ctx.sleep(`${name} limit`, BRIEF_MS)]))
    }
    case 'leave': {
      const ship = async (branch: string): Promise<void> => {
        await ctx.step(`pack ${branch}`, () => outside.sleep(2 * BRIEF_MS))
        await ctx.step(`ship ${branch}`, () => void outside.shipped.add(branch))
      }
      for (let i = 0; i < statement.branches; i++) void ship(`${name}.${i}`)
      return undefined
    }
    default:
      throw new FinalError('sold out')
  }
}

function race(
  ctx: WorkflowContext<Scripted>,
  { signals, hasLimit, style }: Extract<Statement, { op: 'race' }>,
  name: string,
): Promise<Rich | null> {
  const wait = (signal: Signal): Promise<Rich> => ctx.waitFor(signal, { name: `${name} ${signal}` })
  const helper = async (signal: Signal): Promise<Rich> => ({ ...(await wait(signal)) })
  const racers: Promise<Rich | null>[] =
    style === 'list'
      ? [ctx.waitFor(signals, { name }).then(({ payload }) => payload)]
      : signals.map(style === 'helper' ? helper : wait)
  if (hasLimit) racers.push(ctx.sleep(`${name} limit`, BRIEF_MS).then(() => null))
  return style === 'any' ? Promise.any(racers) : Promise.race(racers)
}
