/** Starts three servers, and uses their locks while it kills the primary, and then all servers. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, type Ref } from 'troupe'
import { replicaGroup } from 'troupe/strategies/replication'
import { webSocketTransport } from 'troupe/transport-ws'
import { type Lease, type Locks, locks } from './locks.ts'
import { Servers, serve } from './servers.ts'

const NAMES = ['a', 'b', 'c']
const WORKERS = ['w1', 'w2', 'w3', 'w4']
const ROUNDS = 10
const LONG_MS = 600_000

await (process.argv.length > 2 ? serve(process.argv.slice(2)) : main())

async function main(): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'locks-'))
  const servers = new Servers(import.meta.url, folder)
  try {
    for (const name of NAMES) await servers.start(name)
    await demonstrate(servers)
  } finally {
    for (const name of NAMES) await servers.kill(name)
    await rm(folder, { recursive: true })
  }
}

async function demonstrate(servers: Servers): Promise<void> {
  const system = await createSystem({
    name: 'caller',
    transport: webSocketTransport({ port: 0 }),
    seeds: [...servers.addresses.values()],
    askTimeoutMs: 60_000,
    log: false,
  })
  const service = replicaGroup(system, locks, { holdsCopies: false })
  const acquire = async (owner: string, ttlMs: number): Promise<void> => {
    const lease = await service.ask('acquire', { lock: 'report', owner, ttlMs })
    console.log(lease === null ? `${owner} is refused` : `${owner} holds the lock, with token ${lease.token}`)
  }
  const currentReplicas = async (): Promise<number> =>
    (await service.ask('$status')).replicas.filter(({ state }) => state === 'current').length
  while ((await currentReplicas()) < NAMES.length) await sleep(50)

  await acquire('ada', LONG_MS)
  await acquire('bob', LONG_MS)

  const count = await countUnderLock(service, async () => {
    console.log('kill -9 the primary')
    await servers.kill((await service.ask('$status')).primary!)
  })
  console.log(`${WORKERS.length} workers have counted to ${count} under another lock`)
  await acquire('bob', LONG_MS)
  await acquire('ada', 300)

  while ((await service.ask('holderOf', 'report')) !== null) await sleep(50)
  console.log("ada's lease has ended")
  await acquire('bob', LONG_MS)

  console.log('kill -9 all servers, and start them again')
  for (const name of NAMES) await servers.kill(name)
  await Promise.all(NAMES.map((name) => servers.start(name)))
  await acquire('ada', LONG_MS)
  await acquire('bob', LONG_MS)
  await system.stop()
}

/** The workers read a counter, wait, and write it. Two holders at one time would lose an increment. */
async function countUnderLock(service: Ref<Locks>, halfway: () => Promise<void>): Promise<number> {
  let count = 0
  const work = async (owner: string): Promise<void> => {
    for (let round = 0; round < ROUNDS; round++) {
      const { token } = await waitForLock(service, owner)
      const seen = count
      await (seen === (WORKERS.length * ROUNDS) / 2 ? halfway() : sleep(1))
      count = seen + 1
      await service.ask('release', { lock: 'counter', token })
    }
  }
  await Promise.all(WORKERS.map(work))
  return count
}

async function waitForLock(service: Ref<Locks>, owner: string): Promise<Lease> {
  for (; ; await sleep(5)) {
    const lease = await service.ask('acquire', { lock: 'counter', owner, ttlMs: LONG_MS })
    if (lease !== null) return lease
  }
}
