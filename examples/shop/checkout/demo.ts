import { setTimeout as sleep } from 'node:timers/promises'
import { startProcesses } from 'troupe/server'
import type { QueueStatus, RunInfo } from 'troupe/workflows'
import { serveCards } from './cards.ts'
import { APPROVAL_CENTS, type Order } from './saga.ts'

const SERVERS = ['a', 'b', 'c']
const TEAS = ['assam', 'oolong', 'sencha']
const END_MS = 120_000

type Run = RunInfo & { readonly charge: string | null }

/** Runs `count` checkouts through two kills and a rolling update, and compares the cards and the stock with the runs. */
export async function checkOut(program: URL, count: number): Promise<void> {
  if (!Number.isInteger(count) || count < 1) throw new Error('usage: npm run example -- shop checkout [COUNT]')
  const cards = await serveCards()
  // The last customers find their tea sold out.
  const teasOfEach = Math.ceil((0.8 * count) / TEAS.length)
  const env = { SHOP_CARDS_URL: cards.url, SHOP_TEAS: String(teasOfEach), SHOP_RELEASE: '1' }
  const cluster = await startProcesses(program, SERVERS, { args: ['serve-checkouts'], env })

  let turn = 0
  /** Sends a request to one server after the other until one answers. @returns null if the run refuses it */
  async function request<T>(method: string, path: string, body?: Order): Promise<T> {
    for (const endMs = Date.now() + END_MS; Date.now() < endMs; await sleep(50)) {
      const url = `${cluster.get(SERVERS[turn++ % SERVERS.length]!).url}/${path}`
      try {
        const response = await fetch(url, { method, body: body === undefined ? null : JSON.stringify(body) })
        const text = await response.text()
        if (response.status !== 503) return (response.ok ? JSON.parse(text) : null) as T
      } catch {
        // The server was killed or has stopped.
      }
    }
    throw new Error(`no server answers ${method} ${path}`)
  }

  const orders = Array.from({ length: count }, (_, i): Order => {
    const card = `${i % 11 === 5 ? 'bad' : 'card'}-${i}`
    return { tea: TEAS[i % TEAS.length]!, card, cents: i % 4 === 0 ? APPROVAL_CENTS + i : 100 + (i % 900) }
  })
  const start = async (i: number): Promise<void> => {
    await request('PUT', `checkouts/${i}`, orders[i])
    if (i % 13 === 7) await request('DELETE', `checkouts/${i}`)
  }
  const faults = [
    ...['a', 'b'].map((name) => ({ name, what: 'kill -9', signal: 'SIGKILL', release: '1' }) as const),
    ...SERVERS.map((name) => ({ name, what: 'update', signal: 'SIGTERM', release: '2' }) as const),
  ]
  for (const [round, { name, what, signal, release }] of faults.entries()) {
    const [from, to] = [round, round + 1].map((end) => Math.round((end * count) / faults.length)) as [number, number]
    const starts = orders.slice(from, to).map((_, i) => start(from + i))
    // The fault hits while the checkouts of this round are in their steps.
    await Promise.all(starts.slice(0, starts.length / 2))
    console.log(`checkouts ${from} to ${to - 1}: ${what} of ${name}`)
    await cluster.get(name).kill(signal)
    await Promise.all([cluster.get(name).restart({ SHOP_RELEASE: release }), ...starts])
  }
  console.log(`the dashboard is at ${await request('GET', 'dashboard')}`)

  const runs = await Promise.all(
    orders.map(async ({ cents }, i) => {
      // Most of these runs have waited since before the update.
      if (cents >= APPROVAL_CENTS) await request('POST', `checkouts/${i}/${i % 3 === 0 ? 'reject' : 'approve'}`)
      for (const endMs = Date.now() + END_MS; ; await sleep(500)) {
        const run = await request<Run>('GET', `checkouts/${i}`)
        if (run.endedMs !== null || Date.now() > endMs) return run
      }
    }),
  )
  const left = await Promise.all(TEAS.map((tea) => request<number>('GET', `stock/${tea}`)))
  for (const endMs = Date.now() + END_MS; Date.now() < endMs; await sleep(200)) {
    const { waiting, delayed, active } = await request<QueueStatus['counts']>('GET', 'mails')
    if (waiting + delayed + active === 0) break
  }
  await cluster.stop()
  cards.close()

  const standing = [...cards.charges].filter(([id]) => !cards.refunds.has(id))
  const problems = orders.flatMap(({ card, cents }, i) => {
    const { status, endedMs, charge } = runs[i]!
    const found = standing
      .filter(([, payment]) => payment.card === card)
      .map(([id, payment]) => `${id} ${payment.cents}`)
    const isRight = endedMs !== null && `${found}` === (charge === null ? '' : `${charge} ${cents}`)
    return isRight ? [] : [`checkout ${i} is ${status}, and its card has the charges [${found}]`]
  })
  for (const [i, { status }] of runs.entries()) {
    const subjects = [...cards.mails.values()].flatMap(({ order, subject }) => (order === String(i) ? subject : []))
    // A cancel may interrupt the last step.
    const allowed = status === 'completed' ? ['receipt'] : ['', 'refund', 'receipt,refund']
    if (!allowed.includes(`${subjects}`)) problems.push(`checkout ${i} is ${status}, and has the mails [${subjects}]`)
  }
  problems.push(...cluster.crashes.map(({ message }) => message))
  const sold = TEAS.map((tea) => runs.filter(({ charge }, i) => charge !== null && orders[i]!.tea === tea).length)
  for (const [i, tea] of TEAS.entries())
    if (sold[i]! + left[i]! !== teasOfEach)
      problems.push(`${tea}: ${sold[i]} sold and ${left[i]} left, of ${teasOfEach}`)

  const counts = ['completed', 'failed', 'cancelled'].map(
    (one) => `${runs.filter(({ status }) => status === one).length} ${one}`,
  )
  console.log(counts.join(', '))
  console.log(
    `${cards.charges.size} charges, ${cards.charges.size - standing.length} refunded; ${cards.mails.size} mails; teas sold ${sold}, left ${left}`,
  )
  console.log(
    problems.length === 0 ? 'the cards, the mails and the stock agree with every run' : `WRONG\n${problems.join('\n')}`,
  )
  process.exitCode = problems.length === 0 ? 0 : 1
}
