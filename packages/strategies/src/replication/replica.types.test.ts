import type { ActorSystem, Ref } from '@troupe/core'
import { appoint, PrimaryBackup, type Replica, replica, type StateMachine } from './index.ts'

// Only `npm run typecheck` tests this file.

export async function queries(system: ActorSystem, plain: () => StateMachine<number, number>): Promise<void> {
  const machine = () => ({ ...plain(), query: (key: string) => key.length > 0 })
  const { primary } = await appoint([system.spawn(replica(new PrimaryBackup(), machine))], 1)
  const answer: boolean = await primary.ask('query', 'k')
  // @ts-expect-error a query is a string
  await primary.ask('query', answer)

  const narrowed: Ref<Replica<number, number>> = primary
  const mixed = await appoint([narrowed, system.spawn(replica<number, number>(new PrimaryBackup(), plain))], 2)
  // @ts-expect-error this state machine has no queries
  await mixed.primary.ask('query', 'k')
}
