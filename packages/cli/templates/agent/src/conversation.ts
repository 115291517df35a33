import { type Entity, type EntityContext, entity, job, query } from 'troupe/data'
import { Conversation, type Delta, type Message, type Model, type Status, type Summary } from '../shared/protocol.ts'

/** After the last failed attempt of the job, Troupe sends `$failed` to the entity. */
const RETRIES = {
  attempts: 3,
  backoff: { minMs: 500 },
  timeoutMs: 120_000,
  onGiveUp: '$failed',
} as const

/** The model gets at most this many entries of the log. */
const MAX_HISTORY = 10_000

/** One conversation. The model is a parameter, so that tests can bring their own. */
export function conversation(model: Model): Entity<Conversation> {
  return entity(Conversation, (ctx) => handlers(ctx, model), {
    // The index lets the admin list conversations by status, without starting them.
    index: { status: (state: Summary) => state.status },
  })
}

function handlers(ctx: EntityContext<Conversation>, model: Model) {
  // The state is loaded whole, so it must stay small. Rows are loaded on demand.
  const state = ctx.state<Summary>({ title: '', status: 'done', updatedMs: 0 })
  const log = ctx.rows<Delta, number>('log')

  function setStatus(status: Status): void {
    state.status = status
    state.updatedMs = ctx.clock.wall()
    // Pages stream the log, so they learn the status in order with the tokens.
    log.append({ role: 'assistant', content: '', status })
  }

  function startAnswer(): void {
    setStatus('answering')
    // The job is saved in the same write as the status, so a crash cannot lose it.
    ctx.job('answer', undefined, RETRIES)
  }

  return {
    prompt: (content: string) => {
      if (state.status === 'answering') return ctx.replyError(new Error('Wait for the answer, or stop it.'))
      if (state.title === '') state.title = content.slice(0, 80)
      log.append({ role: 'user', content })
      return startAnswer()
    },

    stop: () => {
      // Cancelling aborts the signal of the job.
      const wasAnswering = ctx.cancel('answer')
      if (wasAnswering) setStatus('stopped')
    },

    resume: () => {
      if (state.status === 'stopped' || state.status === 'failed') startAnswer()
    },

    log: query((after: number) => log.list({ start: after + 1, limit: 500 })),

    // A job is listed among the alarms, and this entity has no other.
    failures: query(() => ctx.alarms()[0]?.failures ?? 0),

    // A job runs beside the handlers, so `stop` works during an answer.
    // After a crash or a failure it starts again, and the model continues after the last saved token.
    answer: job(async (_, { signal, commit }) => {
      const newestFirst = await log.list({ reverse: true, limit: MAX_HISTORY })
      const deltas = newestFirst.map((row) => row.value).reverse()
      for await (const content of model(messagesOf(deltas), signal)) {
        // A job changes the entity only through `commit`, which resolves once the change is saved.
        await commit(() => log.append({ role: 'assistant', content }))
      }
      // The changes of the returned function are saved together with the end of the job.
      return () => setStatus('done')
    }),

    $failed: () => setStatus('failed'),
  }
}

/** Joins the tokens of each answer into one message. */
function messagesOf(deltas: readonly Delta[]): Message[] {
  const messages: Message[] = []
  for (const { role, content } of deltas) {
    const last = messages.at(-1)
    if (last?.role === role) last.content += content
    else messages.push({ role, content })
  }
  return messages.filter((message) => message.content !== '')
}
