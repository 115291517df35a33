import { type ActorSystem, protocol, type Ref } from '@troupe/core'
import test from 'ava'
import type { ReplicatedStatus } from '../replication/index.ts'
import { RendezvousSharding, sharded } from './index.ts'

interface Bank {
  deposit: (payment: { account: string; cents: number }) => number
  isOpen: (account: string) => boolean
  total: () => number
}
const Bank = protocol<Bank>('bank')
const strategy = new RendezvousSharding({ shards: ['a', 'b'] })

async function typedCalls(
  system: ActorSystem,
  a: Ref<Bank>,
  b: Ref<Bank & ReplicatedStatus>,
  other: Ref<Pick<Bank, 'total'>>,
): Promise<unknown> {
  const shards = { a, b }
  const keys = { isOpen: (account: string) => account }
  const part = system.spawn(sharded(Bank, { strategy, shards, keys: { deposit: ({ account }) => account } }))
  const balance: number = await part.ask('deposit', { account: 'ada', cents: 1 })
  const whole: Ref<Bank> = system.spawn(
    sharded(Bank, { strategy, shards, keys: { ...keys, deposit: ({ account }) => account, total: () => '' } }),
  )
  // @ts-expect-error a message without a key is not routed
  await part.ask('total')
  // @ts-expect-error a payment has cents
  await part.ask('deposit', { account: 'ada' })
  // @ts-expect-error a key is a string
  sharded(Bank, { strategy, shards, keys: { deposit: ({ cents }) => cents } })
  // @ts-expect-error the protocol has no such message
  sharded(Bank, { strategy, shards, keys: { withdraw: () => '' } })
  // @ts-expect-error each shard has the protocol
  sharded(Bank, { strategy, shards: { a, b: other }, keys })
  return [balance, whole]
}

test('each message of a sharded protocol keeps its types', (t) => t.is(typedCalls.length, 4))
