/** A client makes 2,000 transfers while two of three servers are killed in turn, and then all. Each transfer is made once. */
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { AskError } from 'troupe'
import { entities } from 'troupe/data/client'
import { Account, OPENING_CENTS, type Statement } from './account.ts'
import { serve } from './server.ts'
import { startBank } from './servers.ts'

const SERVERS = ['a', 'b', 'c']
const ACCOUNTS = 20
const TRANSFERS = 2_000
/** Transfers in progress at a time. */
const TELLERS = 16
/** The servers to kill, by the number of the transfer at which that happens. */
const KILLS = new Map([
  [500, ['a']],
  [1_000, ['b']],
  [1_500, SERVERS],
])

async function main(): Promise<void> {
  const { cluster, client } = await startBank(import.meta.url, SERVERS)
  const accounts = entities(client, Account)
  /** The statements that the acknowledged transfers must lead to. */
  const books = Array.from({ length: ACCOUNTS }, () => ({ cents: OPENING_CENTS, sent: 0, received: 0 }))
  let repeats = 0

  async function untilAnswered<T>(request: () => Promise<T>): Promise<T> {
    for (; ; repeats++) {
      try {
        return await request()
      } catch (error) {
        if (!(error instanceof AskError) || error.outcome === 'failed') throw error
        await sleep(50)
      }
    }
  }

  async function transfer(number: number): Promise<void> {
    const from = number % ACCOUNTS
    const to = (from + 1 + (number % (ACCOUNTS - 1))) % ACCOUNTS
    const order = { to: `${to}`, cents: 1 + ((37 * number) % 97) }
    // The id makes it safe to repeat a request whose outcome is unknown.
    const options = { id: `transfer ${number}` }
    if (!(await untilAnswered(() => accounts.get(`${from}`).ask('transfer', order, options)))) return
    books[from]!.cents -= order.cents
    books[from]!.sent++
    books[to]!.cents += order.cents
    books[to]!.received++
  }

  let next = 0
  let restarted = Promise.resolve()
  async function teller(): Promise<void> {
    while (next < TRANSFERS) {
      const names = KILLS.get(next)
      // The next kill waits for the last restart, and the transfers wait with it.
      if (names !== undefined) await restarted
      if (names !== undefined && KILLS.delete(next)) {
        console.log(`transfer ${next}: kill -9 of ${names.join(', ')}`)
        restarted = sleep(20).then(async () => {
          await Promise.all(names.map((name) => cluster.get(name).restart()))
        })
      }
      await transfer(next++)
    }
  }
  await Promise.all(Array.from({ length: TELLERS }, teller))
  await restarted

  const statements = (): Promise<Statement[]> =>
    Promise.all(books.map((_, i) => untilAnswered(() => accounts.get(`${i}`).ask('statement'))))
  let found = await statements()
  // The last deposits may still be on their way.
  for (let i = 0; i < 300 && sum(found, 'received') < sum(found, 'sent'); i++, found = await statements())
    await sleep(100)

  const isExact = isDeepStrictEqual(found, books) && cluster.crashes.length === 0
  console.log(`${sum(books, 'sent')} transfers acknowledged, ${repeats} requests repeated`)
  console.log(`${sum(found, 'sent')} sent, ${sum(found, 'received')} received`)
  console.log(`${sum(found, 'cents')} of ${ACCOUNTS * OPENING_CENTS} cents`)
  console.log(isExact ? 'each transfer was made once' : 'WRONG')
  process.exitCode = isExact ? 0 : 1
  await cluster.stop()
}

function sum(statements: readonly Statement[], field: keyof Statement): number {
  return statements.reduce((total, statement) => total + statement[field], 0)
}

await (process.argv[2] === 'serve' ? serve() : main())
