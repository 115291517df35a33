import { MalformedFrameError } from '../../host/errors.ts'
import type { Association } from '../peers/association.ts'
import type { OpenLink } from '../peers/link.ts'
import type { Remoting } from '../remoting.ts'
import { Feature } from '../wire/dialect.ts'
import { Kind, type Packet, SentNames } from '../wire/envelopes.ts'
import { encodeBatch } from '../wire/write.ts'
import { type Carrier, Step, Tunnel } from './tunnel.ts'

const NO_BYTES = new Uint8Array(0)

/**
 * The tunnels of this node, and its work as the third node of others. A packet goes to that node as `relay` with the uid of its
 * receiver, and from there as `relayed` with the uid of its sender.
 *
 * The end that opens a tunnel gives it a positive number, and the other end knows it by the negative one. A packet has the number of
 * its receiver.
 */
export class Tunnels {
  readonly #remoting: Remoting
  /** By the link to the third node, then by the uid of the other end and the number. */
  readonly #tunnels = new Map<OpenLink, Map<string, Tunnel>>()
  /** The listeners for answers to knocks, by number. */
  readonly #knocks = new Map<number, (third: Association) => void>()
  #lastNumber = 0

  constructor(remoting: Remoting) {
    this.#remoting = remoting
  }

  /** The peers that can pass on packets. */
  get thirds(): readonly Association[] {
    return this.#remoting.runs.book.all.filter(carries)
  }

  /**
   * Asks the node `uid` for an answer through each of `thirds`.
   *
   * @param answered called for the first answer
   * @returns ends the wait
   */
  knock(uid: string, thirds: readonly Association[], answered: (third: Association) => void): () => void {
    const number = ++this.#lastNumber
    this.#knocks.set(number, answered)
    for (const { link } of thirds) send(link!, Kind.relay, uid, -number, Step.knock)
    return () => void this.#knocks.delete(number)
  }

  /** Opens a tunnel to the node `uid`. @returns null if `third` can no longer pass on packets */
  open(uid: string, third: Association): Tunnel | null {
    return carries(third) ? this.#add(third, uid, ++this.#lastNumber) : null
  }

  /** Handles a packet that has arrived from a peer. @throws {MalformedFrameError} on a link without that feature */
  receive(from: Association, packet: Packet): void {
    if (!carries(from)) throw new MalformedFrameError('unknown envelope kind')
    const [kind, uid, number, step, offset, encoded] = packet
    const bytes = encoded.bytes.subarray(encoded.start, encoded.end)
    if (kind === Kind.relay) return void this.#passOn(from, uid, number, step, offset, bytes)
    const link = from.link!
    if (step === Step.knock) return void send(link, Kind.relay, uid, -number, Step.answer)
    if (step === Step.answer) return void this.#answered(number, from)
    let tunnel = this.#tunnels.get(link)?.get(`${uid} ${number}`)
    if (tunnel === undefined && step === Step.frame && offset === 0 && number < 0) {
      tunnel = this.#add(from, uid, number)
      this.#remoting.accept(tunnel)
    }
    if (tunnel !== undefined) tunnel.receive(step, offset, bytes)
    else if (step === Step.frame) sendClose(link, Kind.relay, uid, -number, 'the tunnel has ended')
  }

  /** Ends the tunnels that a link has carried. */
  linkEnded(link: OpenLink): void {
    for (const tunnel of [...(this.#tunnels.get(link)?.values() ?? [])])
      tunnel.end('lost', `the connection to "${tunnel.via}", which carried this one, was lost`)
    this.#tunnels.delete(link)
  }

  #answered(number: number, third: Association): void {
    const answered = this.#knocks.get(number)
    this.#knocks.delete(number)
    answered?.(third)
  }

  #passOn(from: Association, uid: string, number: number, step: number, offset: number, bytes: Uint8Array): void {
    const { runs, settings, node } = this.#remoting
    const to = runs.book.byUid(uid)
    if (to !== null && carries(to)) send(to.link!, Kind.relayed, from.peer.uid, number, step, offset, bytes)
    else if (step === Step.knock) settings.judge.dialOnce?.(uid)
    else if (step === Step.frame)
      sendClose(from.link!, Kind.relayed, uid, -number, `"${node.name}" has lost its connection to the peer too`)
  }

  #add(third: Association, uid: string, number: number): Tunnel {
    const link = third.link!
    const key = `${uid} ${number}`
    const tunnels = this.#tunnels.get(link) ?? new Map<string, Tunnel>()
    const carrier: Carrier = {
      via: third.peer.name,
      send: (step, offset, bytes) => send(link, Kind.relay, uid, -number, step, offset, bytes),
      release: () => void tunnels.delete(key),
    }
    const { runs, node } = this.#remoting
    const tunnel = new Tunnel(runs.book.byUid(uid)?.peer.address || uid, carrier, node.runtime.scheduler)
    this.#tunnels.set(link, tunnels.set(key, tunnel))
    return tunnel
  }
}

/** Whether the link to a peer carries packets. A tunnel carries none, so a detour has exactly one third node. */
function carries({ link, isDown }: Association): boolean {
  return link !== null && !isDown && link.has(Feature.tunnels) && link.connection.via === null
}

function sendClose(link: OpenLink, kind: Packet[0], uid: string, number: number, reason: string): void {
  send(link, kind, uid, number, Step.close, 0, new TextEncoder().encode(reason))
}

/** Packets skip the send queue, so that none outlives its link. The window of a tunnel limits them. */
function send(
  link: OpenLink,
  kind: Packet[0],
  uid: string,
  number: number,
  step: number,
  offset = 0,
  bytes: Uint8Array = NO_BYTES,
): void {
  const packet: Packet = [kind, uid, number, step, offset, { bytes, start: 0, end: bytes.length }]
  link.send(encodeBatch([packet], new SentNames(), 0, link.isSure))
}
