import type { ActorSystem, Protocol, Ref, Transport } from '@troupe/core'
import type { HistoryEvent, SimulatedCluster, SimulatedNode } from '@troupe/testkit'

/** History note about a connection: it is up, it is lost, or the other run is down for good. */
export interface LinkNote {
  /** First uid of the system that writes the note. */
  readonly run: string
  /** Its present uid, which differs after a rejoin. */
  readonly uid: string
  /** Uid of the other run. */
  readonly peer: string
  readonly why: string
}

/**
 * Notes the connections of a system as `up`, `lost` and `down`, and its start and each rejoin as `run`. `refused` means that others
 * have declared it down, which ends the run of a client.
 */
export function noteLinks(node: Pick<SimulatedNode, 'note' | 'name'>, system: ActorSystem): void {
  const run = system.uid
  let uid = ''
  const noteRun = (): void => {
    if (uid !== system.uid) node.note('run', { run: system.uid, node: node.name })
    uid = system.uid
  }
  const note = (f: string, peer: string, why: string): void => {
    noteRun()
    node.note(f, { run, uid, peer, why } satisfies LinkNote)
  }
  noteRun()
  system.events.subscribe((event) => {
    if (event.type === 'peer-up') note('up', event.peer.uid, '')
    else if (event.type === 'peer-lost') note('lost', event.peer.uid, event.why)
    else if (event.type === 'link-refused' && event.code === 'quarantined') note('refused', '', event.code)
    else if (event.type === 'peer-down') {
      note('down', event.peer.uid, event.reason)
      // A node that rejoins drops its peers first.
      void Promise.resolve().then(noteRun)
    }
  })
}

/** History note: a node dials an address. */
export interface DialNote {
  /** Name of the node. */
  readonly node: string
  readonly address: string
}

/** Notes each dial of a transport, as `dial`. */
export function notingDials(node: Pick<SimulatedNode, 'note' | 'name'>, transport: Transport): Transport {
  return {
    name: transport.name,
    listen: (accept, runtime) => transport.listen(accept, runtime),
    dial: (address, signal) => {
      node.note('dial', { node: node.name, address } satisfies DialNote)
      return transport.dial(address, signal)
    },
    close: () => transport.close(),
  }
}

/** History note: a node could not run for `ms`, until now. */
export interface StallNote {
  readonly run: string
  readonly ms: number
}

const PULSE_MS = 100

/** Notes each pause of half a second or more, as `stalled`. */
export function noteStalls(node: SimulatedNode, system: ActorSystem): void {
  const { clock, scheduler } = node.runtime
  const pulse = (beforeMs: number): void => {
    scheduler.after(PULSE_MS, () => {
      const nowMs = clock.now()
      const ms = nowMs - beforeMs - PULSE_MS
      if (ms >= 500) node.note('stalled', { run: system.uid, ms } satisfies StallNote)
      pulse(nowMs)
    })
  }
  pulse(clock.now())
}

/** Returns the values of all notes with a name, in order. */
export function notes<T>(history: readonly HistoryEvent[], f: string): T[] {
  return history.filter((event) => event.f === f).map(({ value }) => value as T)
}

/** Returns the systems of the running nodes. @param without a node without a system */
export function systemsOf({ nodes }: SimulatedCluster, without?: string): ActorSystem[] {
  return [...nodes.values()].filter(({ name }) => name !== without).map(({ system }) => system)
}

/**
 * Whether all nodes run, and each two are connected to each other, even if they have declared each other down before.
 *
 * @param without a node without a system
 */
export function isLinked(cluster: SimulatedCluster, without?: string): boolean {
  const { nodes } = cluster
  if ([...nodes.values()].some(({ others }) => others.length >= nodes.size)) return false
  const systems = systemsOf(cluster, without)
  return systems.every((here) =>
    systems.every((there) => here === there || here.peers.some(({ uid }) => uid === there.uid)),
  )
}

/**
 * Asks every actor that is listed under a protocol, from every node. Repeats that until all answer, because links may
 * still break by themselves.
 *
 * @param without a node without a system
 * @throws the error of the last of twenty attempts
 */
export async function askAll<Q>(
  cluster: SimulatedCluster,
  token: Protocol<Q>,
  ask: (ref: Ref<Q>) => Promise<unknown>,
  without?: string,
): Promise<void> {
  for (const system of systemsOf(cluster, without)) {
    for (let left = 19; ; left--) {
      try {
        await Promise.all(system.findAll(token).map(ask))
        break
      } catch (error) {
        if (left === 0) throw error
        await cluster.sleep(100)
      }
    }
  }
}

/** The id that an actor has on its own node, which a rejoin does not change. */
export function firstIdOf(id: string): string {
  return id.replace(/~\d+/, '')
}

/** Uid of the run that an actor belongs to. For a local ref, that is the first run of its system. */
export function runOf(ref: Pick<Ref<never>, 'id'>): string {
  return ref.id.slice(0, ref.id.lastIndexOf('/'))
}
