import { setTimeout as sleep } from 'node:timers/promises'
import type { Message } from '../shared/protocol.ts'

const REPLY = `I am only a stand-in for a model, but each of my words is saved before you see it.
Reload the page while I write, or end the server with kill -9 and start it again. I continue at the next word.`

/** A local stand-in; README.md shows a real model. It fails once on a "hiccup", and always during an "outage". */
export async function* model(messages: Message[], signal: AbortSignal): AsyncIterable<string> {
  const prompt = messages.findLast(({ role }) => role === 'user')?.content ?? ''
  const last = messages.at(-1)
  const written = last?.role === 'assistant' ? last.content : ''
  const answer = `You asked: “${prompt}”\n\n${REPLY}`
  const tokens = answer.slice(written.length).match(/\s*\S+/g) ?? []
  const pauseMs = Number(process.env.TOKEN_MS ?? 150)

  for (const [i, token] of tokens.entries()) {
    const isHiccup = prompt.includes('hiccup') && written === '' && i === 20
    if (isHiccup || prompt.includes('outage')) throw new Error('overloaded')
    await sleep(pauseMs, undefined, { signal })
    yield token
  }
}
