import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { type ActorSystem, createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { type Keyspace, type KeyspaceOptions, keyspace } from '@troupe/data'
import { freePort } from '@troupe/test-tools/free-port'
import { webSocketTransport } from '@troupe/transport-ws'
import type { Contestant, Store } from '../contestant.ts'
import { forkMember, killAll } from '../processes.ts'

export interface MemberOptions {
  readonly name: string
  readonly folder: string
  readonly port: number
  readonly seeds: readonly string[]
  readonly sizes?: Pick<KeyspaceOptions, 'shards' | 'maxShardBytes'>
}

/** A keyspace with default options: three nodes with copies on their disks, and a fourth one as the client. */
export const contestant: Contestant = {
  start: (folder) => startKeyspace(folder, ['a', 'b', 'c']),
  async member(options) {
    const { name, folder, port, seeds, sizes } = JSON.parse(options) as MemberOptions
    await joined(name, port, seeds, { ...sizes, disk: nodeDisk(folder) })
  },
}

/** Starts a process for each name, and joins them as a node without replicas. */
export async function startKeyspace(folder: string, names: readonly string[]): Promise<Store> {
  const ports = await Promise.all(names.map(() => freePort()))
  const seeds = ports.map((port) => `ws://127.0.0.1:${port}`)
  const members = await Promise.all(
    names.map((name, i) => {
      const options: MemberOptions = { name, folder: join(folder, name), port: ports[i]!, seeds }
      mkdirSync(options.folder)
      return forkMember('keyspace', options)
    }),
  )
  const { system, rows } = await joined('client', 0, seeds, { holdsCopies: false })
  for (let isReady = false; !isReady;) {
    const { missing, nodes } = await rows.status()
    isReady = (missing === 0 || names.length === 1) && nodes.length >= names.length
    await rows.put('ready', 'yes', { timeoutMs: 30_000 })
  }
  return {
    put: async (key, value) => void (await rows.put(key, value)),
    get: async (key) => (await rows.get(key))?.value,
    increment: async (key) => Number(await rows.update(key, (count = '0') => String(Number(count) + 1))),
    async stop() {
      await system.stop()
      await killAll(members)
    },
  }
}

/** Starts a node of the keyspace in this process. */
export async function joined(
  name: string,
  port: number,
  seeds: readonly string[],
  options: KeyspaceOptions,
): Promise<{ readonly system: ActorSystem; readonly rows: Keyspace<string> }> {
  const transport = webSocketTransport({ port })
  const system = await createSystem({ name, transport, seeds, membership: { minMembers: 2 }, log: false })
  return { system, rows: keyspace<string>(system, 'bench', options) }
}
