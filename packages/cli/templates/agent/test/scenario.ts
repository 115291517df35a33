import { Chat } from '@ai-sdk/react'
import { isToolUIPart } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { entities, store } from 'troupe/data'
import { entities as entitiesFrom } from 'troupe/data/client'
import { type Checker, operations, type Scenario, type SimulatedNode, scenario } from 'troupe/testkit'
import { Conversation, type Message } from '../shared/protocol.ts'
import { textOf, transportOf } from '../shared/transport.ts'
import { rules } from '../src/access.ts'
import { conversation } from '../src/conversation.ts'
import { streamOf } from '../src/model.ts'

/** The text of each step. A lost or repeated word shows in it. */
const TEXT = '1 2 3 4 5 6.'

/** A model on virtual time that asks for a refund, and fails now and then. It ignores its signal, as a hanging connection would. */
function modelOf({ system, random }: SimulatedNode): MockLanguageModelV4 {
  async function pause(): Promise<void> {
    await new Promise<void>((resolve) => system.after(random.below(200), resolve))
    if (random.below(25) === 0) throw new Error('overloaded')
  }
  return new MockLanguageModelV4({
    doStream: async ({ prompt }) => {
      const refund = prompt.at(-1)!.role === 'tool' ? null : { order: '17', cents: 100 }
      return { stream: streamOf(TEXT, refund, pause) }
    },
  })
}

/** A conversation at the end of the run. */
interface Audit {
  status: string
  text: string
  /** The number of different ids with which the tool was called. */
  refunds: number
}

/** @param seen the text of a page that has read the answer to its end */
function faultOf({ status, text, refunds }: Audit, isApproved: boolean, seen: unknown): string | null {
  if (status === 'answering') return 'the answer has not ended'
  if (!(TEXT + TEXT).startsWith(text)) return `the answer is "${text}"`
  if (seen !== undefined && seen !== text) return `the page saw "${seen}", but the answer is "${text}"`
  if (refunds > (isApproved ? 1 : 0)) return `${refunds} refunds`
  if (status !== 'done' || text === '') return null
  return text === TEXT + TEXT && refunds === (isApproved ? 1 : 0) ? null : `done with "${text}" and ${refunds} refunds`
}

const oneWholeAnswer: Checker = {
  name: 'one whole answer',
  check(history) {
    const all = operations(history)
    for (const { key, input, output } of all.filter(({ f }) => f === 'chat')) {
      const audit = all.find((one) => one.f === 'audit' && one.key === key)?.output as Audit | undefined
      if (audit === undefined) return { verdict: 'unknown', message: 'the run ended before the audit' }
      const fault = faultOf(audit, input === 'approve', output)
      if (fault !== null) return { verdict: 'illegal', message: `${key}: ${fault}`, conflict: [] }
    }
    return { verdict: 'ok' }
  },
}

/** The ids of the refunds at the payment provider, which outlives the crashes of the nodes. */
const refundIds = () => new Set<string>()

/** Pages prompt, and approve or deny a refund, while nodes crash and the network is partitioned. */
export const answers: Scenario = scenario({
  name: 'answers',
  clients: 2,
  realClients: { token: 'ada' },
  durationMs: 12_000,
  faults: { kinds: ['crash', 'partition', 'reset'], meanGapMs: 1_500, afterMs: 2_000 },
  network: { minLatencyMs: 1, meanLatencyMs: 5 },
  async start(node) {
    const system = await node.createSystem({
      seeds: node.others,
      membership: true,
      admit: ({ token }) => (token ? { id: token } : null),
      expose: [rules],
    })
    const refund = async (_: unknown, id: string) => void node.outside(refundIds).add(id)
    store(system, { disk: node.disk })
    entities(system, conversation({ model: modelOf(node), refund }), { shards: 2 })
  },
  async client(client) {
    const key = `ada/${client.unique()}`
    const own = entitiesFrom(client.system, Conversation).get(key)
    const approved = client.random.below(3) > 0
    const stopAfterMs = client.random.below(8_000)
    await client.operation('chat', { key, value: approved ? 'approve' : 'deny' }, async () => {
      const chat = new Chat<Message>({ transport: transportOf(own) })
      if (stopAfterMs < 2_000) client.system.after(stopAfterMs, () => own.tell('stop'))
      await chat.sendMessage({ text: 'Refund order 17.' })
      const approval = chat.lastMessage!.parts.find(isToolUIPart)?.approval
      if (approval !== undefined) {
        await chat.addToolApprovalResponse({ id: approval.id, approved })
        await chat.sendMessage()
      }
      if (chat.error !== undefined) throw chat.error
      return textOf(chat.lastMessage!)
    })
  },
  async settle(cluster) {
    // An answer that no page watches must end too.
    await cluster.sleep(10_000)
    const node = [...cluster.nodes.values()][0]!
    const all = entitiesFrom(node.system, Conversation)
    for (const { f, key } of operations(cluster.history)) {
      if (f !== 'chat') continue
      await cluster.operation('audit', { key: String(key), read: true }, async (): Promise<Audit> => {
        const one = all.get(String(key))
        const { status } = await one.ask('progress', undefined, { timeoutMs: 30_000 })
        const [, answer] = await one.ask('messages')
        const refunds = [...node.outside(refundIds)].filter((id) => id.startsWith(`${key}/`)).length
        return { status, text: answer === undefined ? '' : textOf(answer), refunds }
      })
    }
  },
  checkers: [oneWholeAnswer],
})
