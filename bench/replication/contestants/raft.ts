import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { diskRaftStorage, type RaftMachine, raft, raftClient, raftGroup } from '@troupe/strategies/consensus'
import { freePort } from '@troupe/test-tools/free-port'
import { webSocketTransport } from '@troupe/transport-ws'
import type { Contestant } from '../contestant.ts'
import { forkMember, killAll } from '../processes.ts'

interface MemberOptions {
  readonly id: string
  readonly folder: string
  readonly port: number
  readonly seeds: readonly string[]
}

type Write = readonly [key: string, value: string]

const IDS = ['a', 'b', 'c']
/** Long enough for elections on a busy machine. */
const PATIENCE = { timeoutMs: 60_000 }
const Group = raftGroup<Write, null, string, string | undefined>('store')

function store(): RaftMachine<Write, null, string, string | undefined> {
  let values = new Map<string, string>()
  return {
    apply([key, value]) {
      values.set(key, value)
      return null
    },
    query: (key) => values.get(key),
    snapshot: () => [...values],
    restore: (snapshot) => {
      values = new Map(snapshot as Write[])
    },
  }
}

/** A Raft group with default options: three nodes with a member each, and a fourth one with a client. */
export const contestant: Contestant = {
  async start(folder) {
    const ports = await Promise.all(IDS.map(() => freePort()))
    const seeds = ports.map((port) => `ws://127.0.0.1:${port}`)
    const members = await Promise.all(
      IDS.map((id, i) => {
        const options: MemberOptions = { id, folder: join(folder, id), port: ports[i]!, seeds }
        mkdirSync(options.folder)
        return forkMember('raft', options)
      }),
    )
    const system = await createSystem({ name: 'client', transport: webSocketTransport(), seeds, log: false })
    const client = system.spawn(raftClient(Group))
    return {
      put: async (key, value) => void (await client.ask('write', [key, value], PATIENCE)),
      get: (key) => client.ask('read', key, PATIENCE),
      async stop() {
        await system.stop()
        await killAll(members)
      },
    }
  },
  async member(options) {
    const { id, folder, port, seeds } = JSON.parse(options) as MemberOptions
    const system = await createSystem({ name: id, transport: webSocketTransport({ port }), seeds, log: false })
    const storage = diskRaftStorage(nodeDisk(folder), 'store')
    system.spawn(raft(Group, store, { id, members: IDS, storage }))
  },
}
