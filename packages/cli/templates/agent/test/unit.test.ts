import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Entities, entities } from 'troupe/data'
import { type ClientEntities, entities as entitiesFrom } from 'troupe/data/client'
import { World } from 'troupe/testkit'
import { Conversation, type Message, type Model } from '../shared/protocol.ts'
import { rules } from '../src/access.ts'
import { conversation } from '../src/conversation.ts'

/** A server and ada's page on virtual time. The model answers "abc", one token a second, unless it misbehaves. */
async function start(misbehave?: () => Promise<never>) {
  const world = new World({ seed: 1 })
  const calls: { messages: Message[]; signal: AbortSignal }[] = []
  const model: Model = async function* (messages, signal) {
    calls.push({ messages, signal })
    await misbehave?.()
    const written = messages.at(-1)!.role === 'assistant' ? messages.at(-1)!.content : ''
    for (const token of 'abc'.slice(written.length)) {
      await world.sleep(1_000)
      yield token
    }
  }
  let all!: Entities<Conversation>
  let page!: ClientEntities<Conversation>
  world.add('server', async (node) => {
    const system = await node.createSystem({ membership: true, admit: () => ({ id: 'ada' }), expose: [rules] })
    all = entities(system, conversation(model), { disk: node.disk, shards: 1 })
  })
  world.add('page', async (node) => {
    page = entitiesFrom(await node.createClient({ seeds: node.others }), Conversation)
  })
  await world.start()
  await world.advance(5_000)
  const own = page.get('ada/1')
  const run = <T>(work: Promise<T>) => world.during(work)
  /** The log after some time, such as `hi[answering]ab`. */
  const logAfter = async (ms: number) => {
    await world.advance(ms)
    const log = await run(own.ask('log', 0))
    return log.map(({ value }) => (value.status ? `[${value.status}]` : value.content)).join('')
  }
  const keysWith = async (status: string) => {
    const keys: string[] = []
    for await (const { key } of all.list({ where: { status } })) keys.push(key)
    return keys
  }
  return { world, calls, page, own, run, logAfter, keysWith }
}

test('stop aborts the model, resume continues the answer, and the next prompt has the history', async () => {
  const { calls, own, run, logAfter, keysWith } = await start()
  await run(own.ask('prompt', 'hi'))
  assert.equal(await logAfter(1_500), 'hi[answering]a')
  assert.deepEqual(await run(keysWith('answering')), ['ada/1'])
  await assert.rejects(run(own.ask('prompt', 'too early')), /Wait for the answer/)

  await run(own.ask('stop'))
  assert.equal(await logAfter(5_000), 'hi[answering]a[stopped]')
  assert.ok(calls[0]!.signal.aborted)
  assert.deepEqual(await run(keysWith('answering')), [])
  assert.deepEqual(await run(keysWith('stopped')), ['ada/1'])

  await run(own.ask('resume'))
  assert.equal(await logAfter(5_000), 'hi[answering]a[stopped][answering]bc[done]')
  await run(own.ask('prompt', 'more'))
  await logAfter(500)
  assert.deepEqual(calls.at(-1)!.messages, [
    { role: 'user', content: 'hi' },
    { role: 'assistant', content: 'abc' },
    { role: 'user', content: 'more' },
  ])
})

test('an answer continues after a crash, at the next token', async () => {
  const { world, own, run, logAfter } = await start()
  await run(own.ask('prompt', 'hi'))
  assert.equal(await logAfter(1_500), 'hi[answering]a')
  world.crash('server')
  await run(world.boot('server'))
  assert.equal(await logAfter(10_000), 'hi[answering]abc[done]')
})

for (const [how, misbehave] of Object.entries({
  fails: () => Promise.reject(new Error('overloaded')),
  hangs: () => new Promise<never>(() => {}),
}))
  test(`the agent gives up after three attempts if the model ${how}`, async () => {
    const { calls, own, run, logAfter } = await start(misbehave)
    await run(own.ask('prompt', 'hi'))
    assert.equal(await logAfter(how === 'hangs' ? 365_000 : 5_000), 'hi[answering][failed]')
    assert.equal(calls.length, 3)
  })

test('a page reaches only its own conversations, with valid messages', async () => {
  const { calls, page, own, run, logAfter } = await start()
  for (const key of ['bob/1', 'ada', 'adam/1']) await assert.rejects(run(page.get(key).ask('log', 0)), /not allowed/)
  for (const text of [' ', 'x'.repeat(4_001)]) await assert.rejects(run(own.ask('prompt', text)), /invalid payload/)
  await assert.rejects(run(own.ask('answer')), /not listed/)
  await assert.rejects(run(own.ask('$failed', null)))
  assert.equal(await logAfter(100), '')
  assert.deepEqual(calls, [])
})
