/** A node with entities and a keyspace on disk, in a process of its own. It runs the operations of the parent process. */
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entity, keyspace, query, store } from '@troupe/data'
import { webSocketTransport } from '@troupe/transport-ws'
import type { Ended, NodeOptions } from '../chaos/node.ts'

export type LinkOperation =
  /** Deposits 1. A repetition with the same `request` has no effect. */
  | { readonly f: 'deposit'; readonly account: number; readonly request: string; readonly timeoutMs: number }
  | { readonly f: 'balance'; readonly account: number }
  /** Writes a value of that size, and checks that it is intact. */
  | { readonly f: 'upload' | 'download'; readonly bytes: number }
  | { readonly f: 'view' }

/** The answer to `view`. */
export interface View {
  readonly isWhole: boolean
  /** Elections that this node has stood in, and members that it has missed, since its start. */
  readonly elections: number
  readonly losses: number
  /** The peers that it reaches through a third node. */
  readonly bridged: readonly string[]
}

const PATIENT = { timeoutMs: 120_000 } as const

const account = entity(protocol<{ deposit: () => void; balance: () => number }>('account'), (ctx) => {
  const state = ctx.state({ balance: 0 })
  return { deposit: () => void state.balance++, balance: query(() => state.balance) }
})

const { name, names, folder, host, port, seeds } = JSON.parse(process.argv[2]!) as NodeOptions
let elections = 0
let losses = 0
const system = await createSystem({
  name,
  transport: webSocketTransport({ host, port, insecure: true }),
  seeds,
  membership: { minMembers: names.length },
  log: (level, _, line) => {
    if (line.startsWith('candidate in term')) elections++
    if (level === 'error') console.error(`${name}: ${line}`)
  },
})
system.events.subscribe(({ type }) => {
  if (type === 'member-unreachable') losses++
})
const data = store(system, { disk: nodeDisk(folder) })
const accounts = entities(system, account, { shards: 2 })
const files = keyspace<Uint8Array>(system, 'files', { shards: 1 })

function contentOf(bytes: number): Buffer {
  return Buffer.alloc(bytes, 'a pattern of 23 letters')
}

async function run(operation: LinkOperation): Promise<unknown> {
  switch (operation.f) {
    case 'deposit': {
      const { request: id, timeoutMs } = operation
      return accounts.get(`${operation.account}`).ask('deposit', undefined, { id, timeoutMs })
    }
    case 'balance':
      return accounts.get(`${operation.account}`).ask('balance', undefined, PATIENT)
    case 'upload':
      return files.put('file', new Uint8Array(contentOf(operation.bytes)), PATIENT)
    case 'download':
      return contentOf(operation.bytes).equals((await files.get('file', PATIENT))?.value ?? new Uint8Array(0))
    case 'view': {
      const { isReady, missing, moving } = await data.status()
      const bridged = system.peers.flatMap((peer) => (peer.via === undefined ? [] : peer.name))
      return { isWhole: isReady && missing + moving === 0, elections, losses, bridged } satisfies View
    }
  }
}

process.on('message', async ({ id, ...operation }: LinkOperation & { readonly id: number }) => {
  const ended = await run(operation).then(
    (value): Ended => ({ id, type: 'ok', value }),
    ({ message }: Error): Ended => ({ id, type: 'info', error: message }),
  )
  if (process.connected) process.send!(ended)
})
// Ends with the parent process, which may be killed.
process.on('disconnect', () => process.exit())
process.send!('ready')
