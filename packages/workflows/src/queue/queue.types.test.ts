import type { Queue, WorkContext } from '../index.ts'

declare const mails: Queue<string>
declare const signal: AbortSignal

function annotated(_: string, { starts, postpone, publish }: WorkContext): void {
  publish(starts + 1)
  postpone(1_000)
}
mails.work(annotated)

// The context of a unit test needs only the fields that `WorkContext` requires.
const first: WorkContext = { id: 'a', group: null, attempt: 1, signal }
annotated('ada', first)
annotated('ada', { ...first, starts: 1, postpone: (delayMs) => void delayMs.toFixed() })
// @ts-expect-error: `starts` is a number
annotated('ada', { ...first, starts: 'one' })

interface OwnContext extends WorkContext {
  readonly tenant: string
}
const own: OwnContext = { ...first, tenant: 'ada' }
annotated('ada', own)

mails.work((_, { starts, postpone, publish }) => {
  publish(starts.toFixed())
  // @ts-expect-error: a delay is a number
  postpone('soon')
})

mails.work((_, context: WorkContext) => {
  // @ts-expect-error: a delay is a number
  context.postpone('soon')
  // @ts-expect-error: `starts` is a number
  context.starts satisfies string
})
