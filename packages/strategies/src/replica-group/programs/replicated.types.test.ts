import { type ActorSystem, protocol, type Ref } from '@troupe/core'
import { type Output, output } from '@troupe/core/rx'
import test from 'ava'
import { query, replicaGroup, replicated } from '../../replication/index.ts'

interface Office {
  sell: (sale: { seat: string; guest: string }) => boolean
  clear: () => void
  guestOf: (seat: string) => string | undefined
}
const Office = protocol<Office>('office')

const office = replicated(Office, (ctx) => {
  const { guests } = ctx.state({ guests: new Map<string, string>() })
  return {
    sell: ({ seat, guest }) => guests.size < guests.set(seat, guest).size,
    clear: () => guests.delete('a1'),
    guestOf: query((seat) => guests.get(seat)),
  }
})

interface Auction {
  open: (item: string) => void
  $close: (item: string) => void
  prices: Output<number>
}

const auction = replicated(protocol<Auction>('auction'), (ctx) => {
  const prices = output(ctx, 'prices')
  // @ts-expect-error a price is a number
  prices.next('high')
  // @ts-expect-error an item is a string
  ctx.alarm('$close', { afterMs: 1 }, 1)
  return {
    open: (item) => ctx.alarm('$close', { afterMs: 60_000, id: item }, item),
    $close: () => prices.complete(),
    prices: prices.handler,
  }
})

async function typedCalls(system: ActorSystem): Promise<unknown> {
  const group = replicaGroup(system, office)
  const sales: Ref<Office> = group
  system.register(Office, replicaGroup(system, 'second', office, { copies: 5 }))
  const isSold: boolean = await group.ask('sell', { seat: 'a1', guest: 'ada' })
  const primary: string | null = (await group.ask('$status')).primary
  await replicaGroup(system, auction).ask('open', 'vase', { id: 'request-1' })
  // @ts-expect-error a seat is a string
  await group.ask('guestOf', 1)
  // @ts-expect-error a handler is synchronous
  replicated(Office, () => ({ sell: async () => true, clear() {}, guestOf: () => undefined }))
  // @ts-expect-error each message needs a handler
  replicated(Office, () => ({ clear() {} }))
  return [sales, isSold, primary]
}

test('each message of a replicated actor keeps its types', (t) => t.is(typedCalls.length, 1))
