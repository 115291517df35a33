import { type Entity, type EntityContext, entity, job, query } from 'troupe/data'
import { Conversation, type Delta, type Message, type Model, type Status, type Summary } from '../shared/protocol.ts'

const RETRIES = { attempts: 3, backoff: { minMs: 500 }, timeoutMs: 120_000, onGiveUp: '$failed' } as const

export const conversation = (model: Model): Entity<Conversation> =>
  entity(Conversation, (ctx) => handlers(ctx, model), { index: { status: (state: Summary) => state.status } })

function handlers(ctx: EntityContext<Conversation>, model: Model) {
  const state = ctx.state<Summary>({ title: '', status: 'done', updatedMs: 0 })
  const log = ctx.rows<Delta, number>('log')
  const setStatus = (status: Status) => {
    Object.assign(state, { status, updatedMs: ctx.clock.wall() })
    log.append({ role: 'assistant', content: '', status })
    if (status === 'answering') ctx.job('answer', undefined, RETRIES)
  }
  return {
    prompt: (content: string) => {
      if (state.status === 'answering') return ctx.replyError(new Error('Wait for the answer, or stop it.'))
      state.title ||= content.slice(0, 80)
      log.append({ role: 'user', content })
      return setStatus('answering')
    },
    stop: () => ctx.cancel('answer') && setStatus('stopped'),
    resume: () => ['stopped', 'failed'].includes(state.status) && setStatus('answering'),
    log: query((after: number) => log.list({ start: after + 1, limit: 500 })),
    failures: query(() => ctx.alarms()[0]?.failures ?? 0),
    // After a crash or a failure this job starts again, and the model continues after the last saved token.
    answer: job(async (_, { signal, commit }) => {
      const messages: Message[] = []
      for (const { value } of (await log.list({ reverse: true, limit: 10_000 })).reverse())
        if (messages.at(-1)?.role === value.role) messages.at(-1)!.content += value.content
        else messages.push({ role: value.role, content: value.content })
      const written = messages.filter(({ content }) => content !== '')
      for await (const content of model(written, signal)) await commit(() => log.append({ role: 'assistant', content }))
      return () => setStatus('done')
    }),
    $failed: () => setStatus('failed'),
  }
}
