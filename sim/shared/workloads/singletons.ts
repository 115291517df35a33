import {
  type Actor,
  type ActorSystem,
  actor,
  type CreateSystemOptions,
  oneForOne,
  protocol,
  type Ref,
} from '@troupe/core'
import { singleton } from '@troupe/core/cluster'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { join } from '../checks/members.ts'

interface Desk {
  /** A numbered message of a sender. */
  put: (message: { readonly from: string; readonly n: number }) => void
  where: () => Incarnation
}
const Desk = protocol<Desk>('sim.desk')

interface Speaker {
  speak: () => void
  rest: () => void
}
const Speaker = protocol<Speaker>('sim.speaker')

/** History note: an instance of the singleton begins or ends. */
export interface Incarnation {
  readonly run: string
  readonly fence: number
}

/** History note: a message was sent or handled. */
export interface Message {
  readonly from: string
  readonly n: number
}
export type Handled = Message & Incarnation

/** Behavior of the singleton. */
export interface SingletonBehavior {
  /** It fails at one message in so many; 0 for never. */
  readonly failsOneIn: number
  /** Restarts before it moves to another node. */
  readonly maxRestarts: number
  /** Duration of one message in four, in ms. */
  readonly workMs: number
}

interface Participant {
  readonly speaker: Ref<Speaker>
  readonly desk: Ref<Desk>
  /** Whether the node must not leave any more. */
  stays: boolean
}

const participants = new WeakMap<SimulatedNode, Participant>()

/** The times after which a node calls `singleton`, in ms. They are few, so that several late nodes call it together. */
const CALL_DELAYS_MS = [0, 0, 0, 0, 1_500, 4_000]

/** Starts a node that sends messages to the singleton, may host it, and leaves in order at times. Some are plain members at first. */
export async function enter(
  node: SimulatedNode,
  behavior: SingletonBehavior,
  options: Partial<CreateSystemOptions> = {},
): Promise<void> {
  const system = await join(node, {}, options)
  const delayMs = CALL_DELAYS_MS[node.random.below(CALL_DELAYS_MS.length)]!
  if (delayMs === 0) return void takePart(node, system, behavior)
  system.after(delayMs, () => {
    takePart(node, system, behavior)
    participants.get(node)!.stays = true
  })
}

function takePart(node: SimulatedNode, system: ActorSystem, behavior: SingletonBehavior): void {
  const desk = singleton(system, {
    name: 'desk',
    service: (fence) => service(node, system.uid, fence, behavior),
    supervise: oneForOne({ maxRestarts: behavior.maxRestarts, backoff: { minMs: 20, maxMs: 200 } }),
    handOverMs: 3_000,
  })
  system.events.subscribe((event) => {
    if (event.type === 'peer-lost') node.note('lost', event.peer.uid)
    // Messages above the limit of the mailbox may be lost as well.
    if (event.type === 'dead-letter' && event.message === 'put')
      node.note(event.reason === 'mailbox-full' ? 'lost' : 'dead', event.target)
    if (event.type === 'singleton-stopped' && event.reason === 'gave-up') node.note('gave-up', system.uid)
  })
  const speaker = system.spawn(speaking(node, system.uid, desk))
  participants.set(node, { speaker, desk, stays: false })
  if (node.incarnation <= 2 && node.random.below(2) === 0) {
    node.runtime.scheduler.after(2_000 + node.random.below(6_000), () => void leave(node, system, speaker))
  }
}

async function leave(node: SimulatedNode, system: ActorSystem, speaker: Ref<Speaker>): Promise<void> {
  if (system.stopped || participants.get(node)?.stays === true) return
  await system.stop(speaker)
  node.note('leaving', system.uid)
  await system.stop()
  node.note('left', system.uid)
  node.exit('it has left')
}

function service(node: SimulatedNode, run: string, fence: number, behavior: SingletonBehavior): Actor<Desk> {
  const { failsOneIn, workMs } = behavior
  return actor(Desk, (context) => {
    const me: Incarnation = { run, fence }
    node.note('begins', me)
    context.onStop(() => node.note('ends', me))
    return {
      put: async (message) => {
        if (workMs > 0 && context.random.below(4) === 0)
          await new Promise<void>((resolve) => void node.runtime.scheduler.after(workMs, resolve))
        node.note('handled', { ...message, ...me } satisfies Handled)
        if (failsOneIn > 0 && context.random.below(failsOneIn) === 0) throw new Error('as it happens')
      },
      where: () => me,
    }
  })
}

function speaking(node: SimulatedNode, from: string, desk: Ref<Desk>): Actor<Speaker> {
  return actor(Speaker, (context) => {
    let n = 0
    let isResting = false
    context.after(context.random.below(100), 'speak')
    return {
      speak: () => {
        if (isResting) return
        for (let burst = 1 + context.random.below(3); burst > 0; burst--) {
          const message: Message = { from, n: ++n }
          node.note('sent', message)
          desk.tell('put', message)
        }
        context.after(20 + context.random.below(150), 'speak')
      },
      rest: () => {
        isResting = true
      },
    }
  })
}

/** For `converged`: no node leaves any more. */
export function stay({ nodes }: SimulatedCluster): void {
  for (const node of nodes.values()) {
    const participant = participants.get(node)
    if (participant !== undefined) participant.stays = true
  }
}

/** Stops all senders. */
export function fallSilent({ nodes }: SimulatedCluster): void {
  for (const node of nodes.values()) participants.get(node)?.speaker.tell('rest')
}

/** For `settle`: the singleton answers each node, and all reach the same instance. */
export async function askDesk(cluster: SimulatedCluster): Promise<void> {
  // Two clusters that have just joined need a moment to agree.
  await cluster.sleep(2_000)
  const answered: Incarnation[] = []
  for (const name of [...cluster.nodes.keys()]) {
    for (let left = 19; ; left--) {
      // An ask from a node that crashes never settles.
      const silence = cluster.sleep(2_500).then(() => null)
      const answer = await Promise.race([silence, askFrom(cluster.nodes.get(name)).catch(() => null)])
      if (answer !== null) {
        answered.push(answer)
        break
      }
      if (left === 0) throw new Error(`the singleton does not answer ${name}`)
      await cluster.sleep(200)
    }
  }
  const hosts = new Set(answered.map(({ run }) => run))
  if (hosts.size > 1) throw new Error(`${[...hosts].join(' and ')} both answer for one singleton`)
  const present = new Set([...cluster.nodes.values()].map(({ system }) => system.uid))
  const last = answered.reduce((most, { fence }) => Math.max(most, fence), 0)
  for (const { f, value } of cluster.history) {
    // Only fences of running nodes count: no one else knows of the others.
    const isRefused =
      f === 'begins' &&
      present.has((value as Incarnation).run) &&
      !hosts.has((value as Incarnation).run) &&
      (value as Incarnation).fence > last
    if (isRefused)
      throw new Error(`the answering instance is fenced off: ${(value as Incarnation).run} had a later fence`)
  }
  await cluster.sleep(1_000)
}

async function askFrom(node: SimulatedNode | undefined): Promise<Incarnation | null> {
  const participant = node === undefined ? undefined : participants.get(node)
  return participant === undefined ? null : participant.desk.ask('where', undefined, { timeoutMs: 2_000 })
}
