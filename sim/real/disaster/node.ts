/** A web server with entities, a queue and workflows. It knows nothing of backups: `startServer` reads `BACKUP_TO`. */
import { createCipheriv, hash } from 'node:crypto'
import { createServer } from 'node:http'
import { protocol } from '@troupe/core'
import { entities, entity, query, store } from '@troupe/data'
import { queue, workflow, workflows } from '@troupe/workflows'
import { startServer } from '../../../packages/server/src/server.ts'

interface Item {
  readonly number: number
  readonly value: Uint8Array
}

interface Shelf {
  put: (item: Item) => void
  get: (number: number) => Uint8Array | undefined
}

interface Review {
  run: (item: Item) => boolean
  approve: () => void
}

const VALUE_BYTES = Number(process.env.VALUE_BYTES)
const SHELVES = 256
const ASK = { timeoutMs: 60_000 } as const

/** The value with a number. It cannot be compressed. */
function itemOf(number: number): Item {
  const key = hash('sha256', String(number), 'buffer')
  const cipher = createCipheriv('aes-256-ctr', key, Buffer.alloc(16))
  return { number, value: new Uint8Array(cipher.update(Buffer.alloc(VALUE_BYTES))) }
}

function isIntact(number: number, value: Uint8Array | undefined): boolean {
  return value !== undefined && Buffer.compare(value, itemOf(number).value) === 0
}

const shelf = entity(protocol<Shelf>('shelf'), (ctx) => {
  const items = ctx.rows<Uint8Array, number>('items')
  return { put: ({ number, value }) => items.put(number, value), get: query((number) => items.get(number)) }
})

// A run reads its input again from its history when the signal arrives.
const review = workflow(protocol<Review>('review'), async (ctx, { number, value }) => {
  await ctx.waitFor('approve')
  return ctx.step('compare', () => isIntact(number, value))
})

const server = createServer()
const system = await startServer({
  server,
  admit: () => null,
  log: (level, path, line, error) => {
    if (level === 'error') console.error(`${process.env.NAME} ${path}: ${line}`, error)
    else if (level === 'warn' || line.includes('backup')) console.error(`${process.env.NAME}: ${line}`)
  },
})
const shelves = entities(system, shelf)
const jobs = queue<Item>(system, 'jobs', { maxPartitionBytes: 2 ** 40 })
const reviews = workflows(system, review)
/** The jobs that have reached this process with their value. */
const worked = new Set<number>()
let isWorking = false

/** Each number belongs to one of the three kinds. Writing it again changes nothing. */
function write(number: number): Promise<unknown> {
  const item = itemOf(number)
  if (number % 3 === 0) return shelves.get(`${number % SHELVES}`).ask('put', item, ASK)
  return number % 3 === 1 ? jobs.add(item, { id: `${number}` }) : reviews.start(`${number}`, item, ASK)
}

async function isThere(number: number): Promise<boolean> {
  if (number % 3 === 0) return isIntact(number, await shelves.get(`${number % SHELVES}`).ask('get', number, ASK))
  if (number % 3 === 1) return worked.has(number)
  const run = reviews.get(`${number}`)
  if ((await run.status(ASK)) === null) return false
  await run.signal('approve', undefined, { id: 'once', ...ASK })
  return run.result(ASK)
}

/** Starts the only worker. @returns the number of jobs that are left */
async function work(): Promise<number> {
  if (!isWorking) jobs.work(({ number, value }) => isIntact(number, value) && worked.add(number), { concurrency: 16 })
  isWorking = true
  const { waiting, active } = (await jobs.status(ASK)).counts
  return waiting + active
}

async function answer({ pathname, searchParams }: URL): Promise<unknown> {
  const from = Number(searchParams.get('from'))
  const numbers = Array.from({ length: Number(searchParams.get('to')) - from }, (_, i) => from + i)
  if (pathname === '/write') return (await Promise.all(numbers.map(write))).length
  if (pathname === '/work') return work()
  if (pathname === '/missing') {
    const found = await Promise.all(numbers.map(isThere))
    return numbers.filter((_, i) => !found[i])
  }
  const { isReady, missing, moving } = await store(system).status()
  return { isWhole: isReady && missing + moving === 0, peakBytes: 1_024 * process.resourceUsage().maxRSS }
}

// Without a restore that comes first, this write would make the cluster count as one with data.
await jobs.schedule('new year', itemOf(-1), { cron: '0 0 1 1 *' })

server.on('request', (request, response) =>
  answer(new URL(request.url!, 'http://localhost')).then(
    (value) => response.end(JSON.stringify(value)),
    (error) => response.writeHead(503).end(String(error)),
  ),
)
