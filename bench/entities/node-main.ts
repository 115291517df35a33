/**
 * A node with entities: `node-main.js OPTIONS`. It does the work that its parent asks for, and returns the
 * measurements.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type ActorSystem, actor, createSystem, type Disk, protocol, type Ref } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { type Entities, entities, entity } from '@troupe/data'
import { webSocketTransport } from '@troupe/transport-ws'
import { median } from '../bench.ts'
import { Count, type NodeOptions, type Request, type Works } from './work.ts'

const PATIENT = { timeoutMs: 60_000 } as const
const KEYS = 1_000

const { name, port, seeds, folder, spread } = JSON.parse(process.argv[2]!) as NodeOptions
for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit(1))
const cluster = port === null ? {} : { transport: webSocketTransport({ port }), seeds, membership: { minMembers: 2 } }
const system: ActorSystem = await createSystem({ name, log: false, ...cluster })
const counted = { syncs: 0, deposits: 0, newKeys: 0 }

const count = entity(Count, (ctx) => {
  const state = ctx.state({ n: 0 })
  return {
    add: (n) => (state.n += n),
    compute: () => {
      spin(1)
      return ++state.n
    },
    get: () => state.n,
    where: () => name,
    transfer: (to) => {
      state.n--
      ctx.tell(all.get(to), 'deposit', 1)
    },
    deposit: (n) => {
      state.n += n
      counted.deposits++
    },
  }
})
const common = { maxActive: 1_000_000, runsEntities: port === null || folder !== null, ...(spread && { spread }) }
const all: Entities<Count> = entities(system, count, {
  ...common,
  ...(folder === null ? { inMemory: true } : { disk: countingSyncs(nodeDisk(folder)) }),
})
/** Entities with `reads: 'lease'`, and without a disk. */
const leased: Entities<Count> = entities(system, count, { ...common, name: 'leased', reads: 'lease', inMemory: true })
if (folder !== null) {
  const plain = actor(Count, () => ({
    add: (n) => n,
    compute: () => 0,
    get: () => 0,
    where: () => name,
    transfer() {},
    deposit() {},
  }))
  system.register(Count, system.spawn(plain))
}

interface Board {
  fill: () => void
  touch: () => number
  version: () => number
}
const board = entity(protocol<Board>('board'), (ctx) => {
  const state = ctx.state({ version: 0, shapes: [] as readonly object[] })
  return {
    fill: () => {
      state.shapes = Array.from({ length: 31_000 }, (_, i) => ({ x: i, y: i, colour: 'dark green' }))
    },
    touch: () => ++state.version,
    version: () => state.version,
  }
})
const boards = port === null ? entities(system, board, { inMemory: true }) : null

/** `all` and `leased`. */
const USED_TYPES = 2
const idleTypes: Entities<Count>[] = []
let outages: Promise<readonly number[]> = Promise.resolve([])

const works: Works = {
  async begin({ nodes, running }) {
    for (; ; await sleep(100)) {
      const status = await all.status()
      const places = await Promise.all(keys(100).map((key) => all.get(key).ask('where', undefined, PATIENT)))
      const isReplicated = nodes === 1 || status.missing === 0
      if (isReplicated && status.nodes.length >= nodes && new Set(places).size >= running) return
    }
  },
  counters: async () => ({ ...counted, cpuMs: cpuMs() }),
  async activate({ count, message }) {
    await all.get('first').ask('get', undefined, PATIENT)
    const bytes = liveBytes()
    const startMs = performance.now()
    const startCpuMs = cpuMs()
    for (let i = 0; i < count; i += 1_000)
      await Promise.all(keys(1_000).map((key) => all.get(`${message} ${i} ${key}`).ask(message, 1 as never, PATIENT)))
    const took = { ms: performance.now() - startMs, cpuMs: cpuMs() - startCpuMs, rssBytes: process.memoryUsage().rss }
    return { ...took, bytesEach: (liveBytes() - bytes) / count }
  },
  async ask({ what, forMs, inFlight }) {
    const request = await requestOf(what)
    const endMs = performance.now() + forMs
    let done = 0
    const one = async (i: number): Promise<void> => {
      for (let n = i; performance.now() < endMs; n += inFlight, done++) await request(n)
    }
    await Promise.all(Array.from({ length: inFlight }, (_, i) => one(i)))
    return done
  },
  async firstWrites({ count }) {
    const first: number[] = []
    const later: number[] = []
    for (let i = 0; i < count; i++) {
      const ref = all.get(`new ${counted.newKeys++}`)
      for (const times of [first, later]) {
        const startMs = performance.now()
        await ref.ask('add', 1, PATIENT)
        times.push(performance.now() - startMs)
      }
    }
    return { firstMs: median(first), laterMs: median(later) }
  },
  async followed({ followers, changes }) {
    const ref = boards!.get(`board ${counted.newKeys++}`)
    await ref.ask('fill', undefined, PATIENT)
    const followed = Array.from({ length: followers }, () => ref.follow('version')[Symbol.asyncIterator]())
    const seen = (): Promise<unknown> => Promise.all(followed.map((versions) => versions.next()))
    await seen()
    const startMs = cpuMs()
    for (let i = 0; i < changes; i++) await Promise.all([seen(), ref.ask('touch', undefined, PATIENT)])
    const eachMs = (cpuMs() - startMs) / changes
    await Promise.all(followed.map((versions) => versions.return()))
    return eachMs
  },
  async idle({ types, idleMs, forMs }) {
    while (USED_TYPES + idleTypes.length < types)
      idleTypes.push(entities(system, count, { name: `idle-${idleTypes.length}`, idleMs, inMemory: true }))
    await Promise.all(idleTypes.map((type) => type.get('0').ask('add', 1, PATIENT)))
    // The first comparison of checksums, and V8's collections after the start, take up to 90 s.
    await sleep(1.75 * forMs)
    const startMs = cpuMs()
    await sleep(forMs)
    return (1_000 * (cpuMs() - startMs)) / forMs
  },
  async outage() {
    const where = await all.get('0').ask('where', undefined, PATIENT)
    const there: string[] = []
    for (let i = 0; there.length < 10; i++)
      if ((await all.get(`${i}`).ask('where', undefined, PATIENT)) === where) there.push(`${i}`)
    outages = Promise.all(
      there.map(async (key) => {
        let lastMs = performance.now()
        // The time between the last answer from there and the first one from elsewhere.
        for (;;) {
          const from = await all.get(key).ask('where', undefined, PATIENT)
          const nowMs = performance.now()
          if (from !== where) return nowMs - lastMs
          lastMs = nowMs
        }
      }),
    )
    return where
  },
  outageOver: () => outages,
}

/** Returns the function that makes request number `n`. */
async function requestOf(what: Request): Promise<(n: number) => Promise<unknown>> {
  if (what === 'get') return (n) => all.get(`${n % KEYS}`).ask('get', undefined, PATIENT)
  if (what === 'add') return (n) => all.get(`${n % KEYS}`).ask('add', 1, PATIENT)
  if (what === 'compute') return (n) => all.get(`${n % KEYS}`).ask('compute', undefined, PATIENT)
  if (what === 'transfer') return (n) => all.get(`${n % KEYS}`).ask('transfer', `${(7 * n + 1) % KEYS}`, PATIENT)
  const asked = (what === 'leased' ? leased : all).get('0')
  const where = await asked.ask('where', undefined, PATIENT)
  const ref = what === 'actor' ? await plainActorOf(where) : asked
  return () => ref.ask('get')
}

async function plainActorOf(node: string): Promise<Ref<Count>> {
  for (const ref of system.findAll(Count)) if ((await ref.ask('where')) === node) return ref
  throw new Error(`no actor of ${node} is registered`)
}

function spin(ms: number): void {
  const endMs = performance.now() + ms
  while (performance.now() < endMs);
}

function keys(count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => `${i}`)
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/** The heap and the buffers after a garbage collection. */
function liveBytes(): number {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  // The second one frees the buffers that the first one has found.
  collect()
  collect()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

function countingSyncs(disk: Disk): Disk {
  const open = disk.open.bind(disk)
  disk.open = async (name, options) => {
    const file = await open(name, options)
    const sync = file.sync.bind(file)
    file.sync = () => {
      counted.syncs++
      return sync()
    }
    return file
  }
  return disk
}

process.on('message', async ([kind, work]: [keyof Works, never]) => {
  process.send!((await works[kind](work)) ?? 'done')
})
process.send!('ready')
