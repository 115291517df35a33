import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LanguageModelV4CallOptions, LanguageModelV4StreamResult } from '@ai-sdk/provider'
import { Chat } from '@ai-sdk/react'
import { isToolUIPart, lastAssistantMessageIsCompleteWithApprovalResponses } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { type Entities, entities, store } from 'troupe/data'
import { type ClientEntities, entities as entitiesFrom } from 'troupe/data/client'
import { World } from 'troupe/testkit'
import { Conversation, type Message } from '../shared/protocol.ts'
import { transportOf } from '../shared/transport.ts'
import { rules } from '../src/access.ts'
import { conversation } from '../src/conversation.ts'
import { streamOf } from '../src/model.ts'

/**
 * A server and ada's page on virtual time. The model writes "a b c", one word a second, unless it misbehaves. To the prompt "refund"
 * it adds a tool call. A refund takes a second too.
 */
async function start(misbehave?: () => Promise<LanguageModelV4StreamResult>) {
  const world = new World({ seed: 1 })
  const model = new MockLanguageModelV4({
    doStream: async ({ prompt }) => {
      if (misbehave !== undefined) return misbehave()
      const refund = JSON.stringify(prompt.at(-1)).includes('"text":"refund"') ? { order: '17', cents: 100 } : null
      return { stream: streamOf('a b c', refund, () => world.sleep(1_000)) }
    },
  })
  const refunds: string[] = []
  const refund = (_: unknown, id: string) => {
    refunds.push(id)
    return world.sleep(1_000)
  }
  let all!: Entities<Conversation>
  let page!: ClientEntities<Conversation>
  world.add('server', async (node) => {
    const system = await node.createSystem({
      membership: true,
      admit: () => ({ id: 'ada' }),
      expose: [rules],
    })
    store(system, { disk: node.disk })
    all = entities(system, conversation({ model, refund }), { shards: 1 })
  })
  world.add('page', async (node) => {
    page = entitiesFrom(await node.createClient({ seeds: node.others }), Conversation)
  })
  await world.start()
  await world.advance(5_000)
  const own = page.get('ada/1')
  const run = <T>(work: Promise<T>) => world.during(work)
  /** The class behind `useChat`. */
  const newChat = () =>
    new Chat<Message>({
      transport: transportOf(own),
      sendAutomaticallyWhen: lastAssistantMessageIsCompleteWithApprovalResponses,
    })
  const chat = newChat()
  /** The status and the page's last message after some time, such as `answering: a b`. */
  const after = async (ms: number) => {
    await world.advance(ms)
    return `${(await run(own.ask('progress'))).status}: ${shown(chat.lastMessage)}`
  }
  const approvalId = () => chat.lastMessage!.parts.findLast(isToolUIPart)!.approval!.id
  const restart = () => {
    world.crash('server')
    return run(world.boot('server'))
  }
  const keysWith = async (status: string) => (await run(all.page({ where: { status } }))).items.map(({ key }) => key)
  return { calls: model.doStreamCalls, refunds, page, own, chat, newChat, run, after, approvalId, restart, keysWith }
}

function shown(message: Message | undefined): string {
  const parts = message?.parts ?? []
  return parts.map((part) => (isToolUIPart(part) ? `[${part.state}]` : part.type === 'text' ? part.text : '')).join('')
}

/** The kinds of parts that the model got, such as `user text`. */
function historyOf({ prompt }: LanguageModelV4CallOptions): string[] {
  return prompt.flatMap(({ role, content }) => (role === 'system' ? [] : content.map(({ type }) => `${role} ${type}`)))
}

test('stop aborts the model, retry repeats the step, and the next prompt has the history', async () => {
  const { calls, own, chat, run, after, keysWith } = await start()
  void chat.sendMessage({ text: 'hi' })
  assert.equal(await after(1_500), 'answering: a')
  assert.deepEqual(await keysWith('answering'), ['ada/1'])
  await assert.rejects(run(own.ask('prompt', { id: '2', text: 'too early' })), /Wait for the answer/)

  await run(own.ask('stop'))
  assert.equal(await after(5_000), 'stopped: a')
  assert.ok(calls[0]!.abortSignal!.aborted)
  assert.deepEqual([await keysWith('answering'), await keysWith('stopped')], [[], ['ada/1']])

  await run(own.ask('retry'))
  void chat.resumeStream()
  assert.equal(await after(5_000), 'done: a b c')
  await run(chat.sendMessage({ text: 'more' }))
  assert.deepEqual(historyOf(calls.at(-1)!), ['user text', 'assistant text', 'user text'])
  assert.deepEqual((await run(own.ask('messages'))).map(shown), chat.messages.map(shown))
})

test('after a crash, the page gets one whole answer without an error', async () => {
  const { calls, chat, after, restart } = await start()
  void chat.sendMessage({ text: 'hi' })
  assert.equal(await after(2_500), 'answering: a b')
  await restart()
  assert.equal(await after(20_000), 'done: a b c')
  assert.deepEqual([chat.status, chat.messages.length], ['ready', 2])
  assert.deepEqual(calls.map(historyOf), [['user text'], ['user text']])
})

test('a tool call waits for approval through a crash, and then runs once', async () => {
  const { calls, refunds, own, chat, newChat, run, after, approvalId, restart } = await start()
  await run(chat.sendMessage({ text: 'refund' }))
  await restart()
  assert.equal(await after(120_000), 'waiting: a b c[approval-requested]')
  await assert.rejects(run(own.ask('prompt', { id: '2', text: 'hi' })), /Approve or deny/)
  await assert.rejects(run(own.ask('decide', [{ id: 'another', approved: true }])), /no longer waits/)
  assert.deepEqual([refunds.length, calls.length], [0, 1])

  const decision = { id: approvalId(), approved: true }
  void chat.addToolApprovalResponse(decision)
  assert.equal(await after(2_500), 'answering: a b c[output-available]a')
  await assert.rejects(run(own.ask('decide', [decision])), /no longer waits/)
  // The result is saved, so this crash does not repeat the refund. A second tab joins meanwhile.
  const other = newChat()
  void other.resumeStream()
  await after(100)
  await restart()
  assert.equal(await after(20_000), 'done: a b c[output-available]a b c')
  assert.equal(shown(other.lastMessage), shown(chat.lastMessage))
  assert.equal(refunds.length, 1)
  assert.deepEqual(historyOf(calls.at(-1)!), ['user text', 'assistant text', 'assistant tool-call', 'tool tool-result'])
})

test('a crash during a tool call repeats it with the same id', async () => {
  const { refunds, chat, run, after, approvalId, restart } = await start()
  await run(chat.sendMessage({ text: 'refund' }))
  void chat.addToolApprovalResponse({ id: approvalId(), approved: true })
  assert.equal(await after(500), 'answering: a b c[approval-responded]')
  await restart()
  assert.equal(await after(20_000), 'done: a b c[output-available]a b c')
  assert.deepEqual(refunds, [refunds[0], refunds[0]])
})

test('a stop during a tool call gives the model a result for it', async () => {
  const { calls, own, chat, run, after, approvalId } = await start()
  await run(chat.sendMessage({ text: 'refund' }))
  void chat.addToolApprovalResponse({ id: approvalId(), approved: true })
  await after(500)
  await run(own.ask('stop'))
  assert.equal(await after(5_000), 'stopped: a b c[output-error]')
  await run(chat.sendMessage({ text: 'hi' }))
  assert.deepEqual(historyOf(calls.at(-1)!).slice(2), ['assistant tool-call', 'tool tool-result', 'user text'])
})

test('a denied tool call never runs', async () => {
  const { refunds, chat, run, after, approvalId } = await start()
  await run(chat.sendMessage({ text: 'refund' }))
  void chat.addToolApprovalResponse({ id: approvalId(), approved: false })
  assert.equal(await after(5_000), 'done: a b c[output-denied]a b c')
  assert.deepEqual(refunds, [])
})

test('the model gets the error of an invalid tool call, and the answer ends after ten steps', async () => {
  const invalid = async () => ({ stream: streamOf('', { order: '17', cents: -1 }, async () => {}) })
  const { calls, refunds, chat, after } = await start(invalid)
  void chat.sendMessage({ text: 'hi' })
  assert.equal(await after(5_000), `done: ${'[output-error]'.repeat(10)}`)
  assert.equal(historyOf(calls[1]!).at(-1), 'tool tool-result')
  assert.deepEqual([calls.length, refunds], [10, []])
})

for (const [how, misbehave] of Object.entries({
  fails: () => Promise.reject(new Error('the key sk-secret is invalid')),
  hangs: () => new Promise<never>(() => {}),
}))
  test(`the agent gives up after three attempts if the model ${how}`, async () => {
    const { calls, own, chat, run, after } = await start(misbehave)
    void chat.sendMessage({ text: 'hi' })
    assert.equal(await after(how === 'hangs' ? 365_000 : 5_000), 'failed: ')
    assert.deepEqual([calls.length, chat.status], [3, 'ready'])
    assert.doesNotMatch(JSON.stringify(await run(own.ask('chunks', 0))), /secret/)
  })

test('a page reaches only its own conversations, with valid messages', async () => {
  const { calls, page, own, run } = await start()
  for (const key of ['bob/1', 'ada', 'adam/1']) await assert.rejects(run(page.get(key).ask('messages')), /not allowed/)
  for (const text of [' ', 'x'.repeat(4_001)])
    await assert.rejects(run(own.ask('prompt', { id: '1', text })), /invalid payload/)
  await assert.rejects(run(own.ask('step')), /not listed/)
  await assert.rejects(run(own.ask('$failed', null)))
  assert.deepEqual([await run(own.ask('messages')), calls], [[], []])
})
