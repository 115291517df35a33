import type { HistoryEvent, SimulatedNode } from '@troupe/testkit'
import type { Tap } from './wire-tap.ts'

/** One end of a link after the handshake. */
export interface WireNote {
  readonly run: string
  readonly peer: string
}

/** History note: a link is open. Both sides know its epoch. */
export interface OpenedNote extends WireNote {
  readonly epoch: number
  readonly dialler: string
}

export interface FrameNote extends WireNote {
  readonly way: 'sent' | 'received'
  readonly acknowledged: number
  /** System messages of the frame: number, kind, and id of the watch. */
  readonly system: readonly (readonly [number: number, kind: string, watch: number])[]
}

interface Greeting {
  readonly troupe?: unknown
  readonly uid?: unknown
  readonly epoch?: unknown
}

/** Notes system messages at both ends of each link: `opened` and `system`. */
export function systemTap(node: SimulatedNode): (way: 'dialled' | 'accepted') => Tap {
  return (dialled) => {
    const uids = { sent: '', received: '' }
    let open: WireNote | null = null
    let isOver = false
    return {
      frame(way, content) {
        // No one reads frames after the end of a link.
        if (isOver) return
        if (!Array.isArray(content)) {
          const { troupe, uid, epoch } = content as Greeting
          if (troupe !== 'hello' && troupe !== 'welcome') return
          uids[way] = String(uid)
          if (troupe !== 'welcome') return
          open = { run: uids.sent, peer: uids.received }
          const dialler = dialled === 'dialled' ? open.run : open.peer
          node.note('opened', { ...open, epoch: Number(epoch), dialler } satisfies OpenedNote)
          return
        }
        if (open === null) return
        const [acknowledged, envelopes] = content as [number, readonly (readonly [number, ...unknown[]])[]]
        const system = envelopes.flatMap((envelope) => systemOf(envelope))
        if (acknowledged === 0 && system.length === 0) return
        node.note('system', { ...open, way, acknowledged, system } satisfies FrameNote)
      },
      closed() {
        isOver = true
      },
    }
  }
}

/** Kinds of system messages, with the positions of the watch and of the number in the envelope. */
const PLACES: ReadonlyMap<number, readonly [kind: string, watch: number, number: number]> = new Map([
  [4, ['watch', 2, 4]],
  [5, ['unwatch', 1, 2]],
  [6, ['terminated', 1, 3]],
])

function systemOf(envelope: readonly [number, ...unknown[]]): [number, string, number][] {
  const places = PLACES.get(envelope[0])
  if (places === undefined) return []
  const [kind, watch, number] = places
  return [[Number(envelope[number]), kind, Number(envelope[watch])]]
}

/** System messages from one run to another, as the sender has sent them. */
class Direction {
  /** Message of each number. */
  readonly numbers = new Map<number, string>()
  /** All messages so far; each has one number. */
  readonly said = new Set<string>()
  last = 0
  /** Last number whose acknowledgement has reached the sender. */
  acknowledged = 0
  /** Last number that has reached the receiver. */
  received = 0
}

/**
 * Checks the frames at both ends: numbers have no gap, each stands for one message, and none is repeated after its
 * acknowledgement.
 */
export class SystemWire {
  readonly #ways = new Map<string, Direction>()

  /** @returns what is wrong with the next event of the history, or null */
  add({ f, value }: HistoryEvent): string | null {
    if (f !== 'system') return null
    const { run, peer, way, acknowledged, system } = value as FrameNote
    if (way === 'received') {
      const out = this.#way(run, peer)
      out.acknowledged = Math.max(out.acknowledged, acknowledged)
      const into = this.#way(peer, run)
      for (const [number] of system) into.received = Math.max(into.received, number)
      return null
    }
    if (acknowledged > this.#way(peer, run).received) return `${acknowledged} is acknowledged and has not arrived`
    for (const [number, kind, watch] of system) {
      const wrong = this.#sent(this.#way(run, peer), number, `${kind} ${watch}`)
      if (wrong !== null) return `${wrong}, from ${run} to ${peer}`
    }
    return null
  }

  /** Returns a message whose acknowledgement has not reached the sender, or null. */
  unacknowledged(isCurrent: (run: string) => boolean): string | null {
    for (const [key, { last, acknowledged }] of this.#ways) {
      const [run, peer] = key.split(' ') as [string, string]
      if (last > acknowledged && isCurrent(run) && isCurrent(peer)) return `${last} of ${key}, after ${acknowledged}`
    }
    return null
  }

  #sent(way: Direction, number: number, what: string): string | null {
    const known = way.numbers.get(number)
    if (known !== undefined) {
      if (number <= way.acknowledged) return `${number} is sent again, and was acknowledged`
      return known === what ? null : `${number} was ${known} and is ${what}`
    }
    if (number !== way.last + 1) return `${number} follows ${way.last}`
    if (way.said.has(what)) return `${what} is sent a second time, as ${number}`
    way.last = number
    way.numbers.set(number, what)
    way.said.add(what)
    return null
  }

  #way(from: string, to: string): Direction {
    const key = `${from} ${to}`
    return this.#ways.getOrInsertComputed(key, () => new Direction())
  }
}
