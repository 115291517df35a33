/**
 * A cluster node in a process of its own: a Raft member with its disk, and a client that runs the operations of the
 * parent process.
 */
import { type AskError, createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { diskRaftStorage, type RaftMachine, raft, raftClient, raftGroup } from '@troupe/strategies/consensus'
import { webSocketTransport } from '@troupe/transport-ws'

export interface NodeOptions {
  readonly name: string
  readonly names: readonly string[]
  readonly folder: string
  readonly host: string
  readonly port: number
  readonly seeds: readonly string[]
}

export interface Operation {
  readonly f: 'get' | 'put' | 'append'
  readonly key: string
  readonly value?: string
}

/** Result of the operation with that id. */
export interface Ended {
  readonly id: number
  readonly type: 'ok' | 'fail' | 'info'
  readonly value?: unknown
  readonly error?: string
}

const Store = raftGroup<Operation, null, string, string>('store')

function store(): RaftMachine<Operation, null, string, string> {
  let texts = new Map<string, string>()
  return {
    apply({ f, key, value = '' }) {
      texts.set(key, f === 'append' ? (texts.get(key) ?? '') + value : value)
      return null
    },
    query: (key) => texts.get(key) ?? '',
    snapshot: () => [...texts],
    restore: (snapshot) => {
      texts = new Map(snapshot as [string, string][])
    },
  }
}

const { name, names, folder, host, port, seeds } = JSON.parse(process.argv[2]!) as NodeOptions
const system = await createSystem({
  name,
  transport: webSocketTransport({ host, port, insecure: true }),
  seeds,
  membership: { minMembers: Math.floor(names.length / 2) + 1 },
  stopOnSignals: true,
  exitWhenDown: true,
  log: false,
})
const storage = diskRaftStorage(nodeDisk(folder), 'store')
system.spawn(raft(Store, store, { id: name, members: names, storage, snapshotEvery: 1_000 }))
const client = system.spawn(raftClient(Store))

process.on('message', async ({ id, ...operation }: Operation & { readonly id: number }) => {
  const asked = operation.f === 'get' ? client.ask('read', operation.key) : client.ask('write', operation)
  const ended = await asked.then(
    (value): Ended => ({ id, type: 'ok', ...(operation.f === 'get' && { value }) }),
    ({ outcome, message }: AskError): Ended => ({ id, type: outcome === 'unknown' ? 'info' : 'fail', error: message }),
  )
  if (process.connected) process.send!(ended)
})
// Ends with the parent process, which may be killed.
process.on('disconnect', () => process.exit())
process.send!('ready')
