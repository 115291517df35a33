import { entities } from 'troupe/data'
import { entities as entitiesFrom } from 'troupe/data/client'
import { type Checker, operations, type Scenario, type SimulatedNode, scenario } from 'troupe/testkit'
import { Conversation, type Delta, type Model } from '../shared/protocol.ts'
import { rules } from '../src/access.ts'
import { conversation } from '../src/conversation.ts'

/** The complete answer: "1 2 3 ...". A lost or repeated token shows in the text. */
const TOKENS = Array.from({ length: 20 }, (_, i) => `${i + 1} `)
const ANSWER = TOKENS.join('')

/** A model on virtual time that fails now and then. It ignores its signal, as a hanging connection would. */
function modelOf({ system, random }: SimulatedNode): Model {
  return async function* (messages) {
    const written = messages[1]?.content ?? ''
    for (const token of TOKENS.slice(written.split(' ').length - 1)) {
      await new Promise<void>((resolve) => system.after(random.below(200), resolve))
      if (random.below(15) === 0) throw new Error('overloaded')
      yield token
    }
  }
}

/** @returns the fault in the log of one prompt, as a page saw it and as it is stored in the end; null if there is none */
function faultOf(seen: readonly Delta[], stored: readonly Delta[], isAcknowledged: boolean): string | null {
  if (JSON.stringify(seen) !== JSON.stringify(stored.slice(0, seen.length))) return 'the page saw another log'
  if (stored.length === 0) return isAcknowledged ? 'the prompt is lost' : null
  // The first entry is the prompt.
  const answer = stored.slice(1)
  const text = answer.map(({ content }) => content).join('')
  const statuses = answer.flatMap(({ status }) => status ?? []).join()
  if (!ANSWER.startsWith(text) || (statuses.endsWith('done') && text !== ANSWER)) return `the answer is "${text}"`
  const hasEndedOnce = /^answering,(done|stopped|failed)$/.test(statuses) && answer.at(-1)!.status !== undefined
  return hasEndedOnce ? null : `the statuses are ${statuses}, or a token follows the end`
}

const everyTokenOnce: Checker = {
  name: 'every token once',
  check(history) {
    const all = operations(history)
    const find = (f: string, key: unknown) => all.find((one) => one.f === f && one.key === key)
    const prompts = all.filter(({ f }) => f === 'prompt')
    for (const { key, outcome } of prompts) {
      const stored = find('audit', key)?.output as Delta[] | undefined
      if (stored === undefined) return { verdict: 'unknown', message: 'the run ended before the audit' }
      const fault = faultOf((find('watch', key)?.output ?? []) as Delta[], stored, outcome === 'ok')
      if (fault !== null) return { verdict: 'illegal', message: `${key}: ${fault}`, conflict: [] }
    }
    return { verdict: 'ok' }
  },
}

/** Pages prompt, watch the answer and sometimes stop it, while nodes crash and the network is partitioned. */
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
      membership: { minMembers: 2 },
      admit: ({ token }) => (token ? { id: token } : null),
      expose: [rules],
    })
    entities(system, conversation(modelOf(node)), { disk: node.disk, shards: 2 })
  },
  async client(client) {
    const key = `ada/${client.unique()}`
    const own = entitiesFrom(client.system, Conversation).get(key)
    const prompt = () => own.ask('prompt', 'Count!', { id: 'first' }).then(() => true)
    if (!(await client.operation('prompt', { key }, prompt))) return
    const stopAt = client.random.below(4 * TOKENS.length)
    await client.operation('watch', { key, read: true }, async () => {
      const seen: Delta[] = []
      for await (const { value } of own.stream('log')) {
        seen.push(value)
        if (seen.length === stopAt) own.tell('stop')
        if (value.status !== undefined && value.status !== 'answering') break
      }
      return seen
    })
  },
  async settle(cluster) {
    // An answer that no page watches must end too.
    await cluster.sleep(10_000)
    const all = entitiesFrom([...cluster.nodes.values()][0]!.system, Conversation)
    for (const { f, key } of operations(cluster.history)) {
      if (f !== 'prompt') continue
      await cluster.operation('audit', { key: String(key), read: true }, async () => {
        const log = await all.get(String(key)).ask('log', 0, { timeoutMs: 30_000 })
        return log.map((row) => row.value)
      })
    }
  },
  checkers: [everyTokenOnce],
})
