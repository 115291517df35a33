import { type Actor, type ActorSystem, actor, protocol, type Ref } from '@troupe/core'
import { type Appointment, appoint, PrimaryBackup, type Replica, replica, type StateMachine } from './index.ts'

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

export function proxyWithoutQuery<O, R>(system: ActorSystem, to: Ref<Replica<O, R>>): Promise<Appointment<O, R>> {
  const proxy = actor(protocol<Replica<number, number>>('proxy'), () => ({
    write: (operation) => operation,
    read: () => to.ask('read'),
    $fence: (epoch) => to.ask('$fence', epoch),
    $lead: (view) => to.ask('$lead', view),
    $append: (request) => to.ask('$append', request),
    $install: (request) => to.ask('$install', request),
    $status: () => to.ask('$status'),
  }))
  appoint([system.spawn(proxy)], 1) satisfies Promise<Appointment<number, number>>
  return appoint<O, R>([to], 1)
}

export function releasedAnnotations(
  system: ActorSystem,
  machine: () => StateMachine<number, number> & { query(key: string): number },
): void {
  const definition = replica(new PrimaryBackup(), machine)
  definition satisfies Actor<Replica<number, number>>
  appoint([system.spawn(definition)], 1) satisfies Promise<Appointment<number, number>>
}
