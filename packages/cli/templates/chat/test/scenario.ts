import { entities, store } from 'troupe/data'
import { entities as clientEntities } from 'troupe/data/client'
import { type Checker, operations, type Scenario, scenario } from 'troupe/testkit'
import { retried } from '../page/outbox.ts'
import { type NumberedLine, Room, User } from '../shared/protocol.ts'
import { rules } from '../src/access.ts'
import { room } from '../src/room.ts'
import { user } from '../src/user.ts'

/** The final history has each confirmed line once, and each stream has shown a gapless part of that history. */
const linesAreExact: Checker = {
  name: 'no line is lost or doubled',
  check(history) {
    const all = operations(history).filter(({ outcome }) => outcome === 'ok')
    const ids = all.findLast(({ f }) => f === 'audit')?.output as string[] | undefined
    if (ids === undefined) return { verdict: 'unknown', message: 'the run ended before the audit' }
    const illegal = (message: string) => ({ verdict: 'illegal', message, conflict: [] }) as const
    const doubled = ids.find((id, i) => ids.indexOf(id) !== i)
    if (doubled !== undefined) return illegal(`${doubled} is in the history twice`)
    for (const { f, input, output } of all) {
      if (f === 'say' && ids[(output as number) - 1] !== input) return illegal(`${input} is not line ${output}`)
      if (f !== 'stream') continue
      const after = input as number
      const seen = output as string[]
      if (seen.some((id, i) => id !== ids[after + i])) return illegal(`the stream after ${after} has shown ${seen}`)
    }
    return { verdict: 'ok' }
  },
}

/** Three tabs write and read in one room, while nodes crash, deploys restart them, and the network is partitioned. */
export const chat: Scenario = scenario({
  name: 'chat',
  clients: 3,
  realClients: { token: 'ada' },
  durationMs: 10_000,
  thinkMs: 50,
  faults: { kinds: ['crash', 'upgrade', 'partition'], versions: ['2'], meanGapMs: 1_000, afterMs: 2_000 },
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  async start(node) {
    const system = await node.createSystem({
      seeds: node.others,
      membership: true,
      admit: ({ token }) => (token ? { id: token } : null),
      expose: rules((caller, key): Promise<boolean> => users.get(caller.id).ask('isIn', key)),
    })
    store(system, { disk: node.disk })
    const users = entities(system, user, { shards: 1 })
    entities(system, room, { shards: 1 })
  },
  async client(client) {
    const { system } = client
    const tea = clientEntities(system, Room).get('ada/tea')
    await clientEntities(system, User).get('ada').ask('create', 'tea')
    const id = `line-${client.unique()}`
    // The short timeout causes retries of requests that have arrived.
    const say = () => tea.ask('say', { id, text: 'hello' }, { id, timeoutMs: 80 })
    const last = await client.operation('say', { value: id }, () => retried(system, say))
    if (last === undefined) return
    const after = Math.max(0, last - 5)
    await client.operation('stream', { value: after }, () => idsOf(tea.stream('lines', after), last))
  },
  async settle(cluster) {
    const tea = clientEntities([...cluster.nodes.values()][0]!.system, Room).get('ada/tea')
    await cluster.sleep(2_000)
    await cluster.operation('audit', { read: true }, async () => {
      const [last] = await tea.ask('history', undefined, { timeoutMs: 20_000 })
      return last === undefined ? [] : idsOf(tea.stream('lines'), last.key)
    })
  },
  checkers: [linesAreExact],
})

async function idsOf(lines: AsyncIterable<NumberedLine>, last: number): Promise<string[]> {
  const ids: string[] = []
  for await (const { key, value } of lines) {
    ids.push(value.id)
    if (key >= last) break
  }
  return ids
}
