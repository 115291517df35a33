import { AskError, createSystem } from '@troupe/core'
import { manualRuntime, within } from '@troupe/testkit'
import test from 'ava'
import { pollUntilAnswered } from './waiting.ts'

test('a wait for a result outlasts an overload, and ends at another refusal', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const refusal = (causeCode) => new AskError('/a', 'result', 'not-sent', 'mailbox-full', '', { cause: { causeCode } })
  const waitThrough = (error) => {
    const untilMs = system.clock.now() + 2_000
    const poll = async () => (system.clock.now() < untilMs ? Promise.reject(error) : 'done')
    return within(runtime, pollUntilAnswered(system, {}, poll))
  }

  t.is(await waitThrough(refusal('OVERLOADED')), 'done')
  await t.throwsAsync(waitThrough(refusal('OTHER')), { instanceOf: AskError })
})
