import { entities, entitiesOf, store } from 'troupe/data'
import { entities as clientEntities } from 'troupe/data/client'
import { type Checker, operations, type Scenario, scenario } from 'troupe/testkit'
import { Account, account, OPENING_CENTS, type Transfer } from '../src/account.ts'

const OWNERS = ['ada', 'bob', 'cy', 'dee', 'eve', 'fay']
const TOTAL_CENTS = OWNERS.length * OPENING_CENTS

/** The final balances add up, and show each acknowledged transfer. A transfer without an answer may have happened. */
const moneyIsConserved: Checker = {
  name: 'money is conserved',
  check(history) {
    const all = operations(history)
    const balances = all.findLast(({ f }) => f === 'audit')?.output as number[] | undefined
    if (balances === undefined) return { verdict: 'unknown', message: 'the run ended before the audit' }
    const illegal = (message: string) => ({ verdict: 'illegal', message, conflict: [] }) as const
    if (sum(balances) !== TOTAL_CENTS) return illegal(`the accounts hold ${sum(balances)} cents of ${TOTAL_CENTS}`)

    const transfers = all.filter(({ f, output }) => f === 'transfer' && output !== false)
    for (const [i, owner] of OWNERS.entries()) {
      let least = OPENING_CENTS
      let most = OPENING_CENTS
      for (const { key, input, outcome } of transfers) {
        const { to, cents } = input as Transfer
        const change = (to === owner ? cents : 0) - (key === owner ? cents : 0)
        least += outcome === 'ok' ? change : Math.min(0, change)
        most += outcome === 'ok' ? change : Math.max(0, change)
      }
      if (balances[i]! < least || balances[i]! > most)
        return illegal(`${owner} has ${balances[i]} cents, but the transfers leave ${least} to ${most}`)
    }
    return { verdict: 'ok' }
  },
}

/** Clients pay between the same accounts, while nodes crash, deploys restart them, and the network is partitioned. */
export const bank: Scenario = scenario({
  name: 'bank',
  clients: 4,
  realClients: true, // as web pages, which reach only what is in `expose`
  durationMs: 15_000,
  // A crash shows a bug only if it hits a transfer. So clients hardly pause, and faults are frequent.
  thinkMs: 10,
  faults: { kinds: ['crash', 'upgrade', 'partition'], versions: ['2'], meanGapMs: 1_000, afterMs: 2_000 },
  network: { minLatencyMs: 1, meanLatencyMs: 10 },
  async start(node) {
    const system = await node.createSystem({
      seeds: node.others,
      membership: true,
      expose: [entitiesOf(Account, { messages: ['transfer'] })], // not `credit`, which would create money
    })
    store(system, { disk: node.disk })
    entities(system, account)
  },
  async client(client) {
    const anyOwner = (): string => OWNERS[client.random.below(OWNERS.length)]!
    const key = anyOwner()
    const value = { to: anyOwner(), cents: 1 + client.random.below(100) }
    const payer = clientEntities(client.system, Account).get(key)
    await client.operation('transfer', { key, value }, () => payer.ask('transfer', value, { timeoutMs: 1_000 }))
  },
  async settle(cluster) {
    // Credits may be on their way. Money that has not arrived after 20 s is lost.
    let balances: number[] | undefined
    for (const untilMs = cluster.nowMs + 20_000; cluster.nowMs < untilMs;) {
      await cluster.sleep(2_000)
      const accounts = clientEntities([...cluster.nodes.values()][0]!.system, Account)
      const audit = (): Promise<number[]> => Promise.all(OWNERS.map((owner) => accounts.get(owner).ask('balance')))
      balances = await cluster.operation('audit', { read: true }, audit)
      if (balances !== undefined && sum(balances) === TOTAL_CENTS) return
    }
    if (balances === undefined) throw new Error('the accounts do not answer')
  },
  checkers: [moneyIsConserved],
})

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}
