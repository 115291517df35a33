import type { ClientSystem } from '@troupe/core/client'
import { entities, type FollowedRef } from '@troupe/data/client'
import type { SimulatedClient } from '@troupe/testkit'
import { Counter } from './application.ts'
import { type Day, dayOf } from './day.ts'

export const KEYS: readonly string[] = ['a', 'b', 'c']

/** A page that is never reloaded. It follows one counter, and streams its rows. */
export class Page {
  readonly system: ClientSystem
  readonly key: string
  readonly counter: FollowedRef<Counter>
  count = 0
  readonly names: string[] = []

  constructor({ name, system, random }: SimulatedClient<ClientSystem>, day: Day) {
    this.system = system
    this.key = KEYS[random.below(KEYS.length)]!
    this.counter = entities(system, Counter).get(this.key)
    const error = (cause: unknown): void =>
      day.check(false, 'every client is up to date', `a subscription of ${name} has ended: ${cause}`)
    const show = (count: number): void => {
      this.count = count
    }
    this.counter.follow('count').subscribe({ next: show, error })
    this.counter.stream('names').subscribe({ next: ({ value }) => void this.names.push(value), error })
  }
}

/** One operation of a page. */
export async function usePage(client: SimulatedClient<ClientSystem>): Promise<void> {
  const day = client.outside(dayOf)
  const page = day.pages.getOrInsertComputed(client.name, () => new Page(client, day))
  day.check(page.system === client.system, 'every client is up to date', `${client.name} had to be reloaded`)
  const add = (): Promise<void> => day.increment(page.key, (name) => page.counter.ask('add', name))
  await client.operation('add', { key: page.key }, add)
}
