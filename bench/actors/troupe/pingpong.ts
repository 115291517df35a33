import { actor, type Context, type Handlers, protocol, type Ref } from '@troupe/core'
import { Gate, type Pass } from '../runtime.ts'
import type { Size } from '../workloads.ts'
import { system } from './system.ts'

export function pingpong({ each }: Size): Pass {
  const gate = new Gate()
  const ref = system.spawn(ping, { args: gate })
  return () => gate.pass(() => ref.tell('serve', each))
}

interface Ping {
  serve: (rounds: number) => void
  pong: (left: number) => void
}

class PingActor implements Handlers<Ping> {
  readonly #gate: Gate
  readonly #pong: Ref<Pong>
  #pongs = 0

  constructor(context: Context<Ping>, gate: Gate) {
    this.#gate = gate
    this.#pong = context.spawn(pong, { args: context.self })
  }

  serve(rounds: number): void {
    this.#pongs = 0
    this.#pong.tell('ping', rounds)
  }

  pong(left: number): void {
    this.#pongs++
    if (left > 0) this.#pong.tell('ping', left)
    else this.#gate.open(2 * this.#pongs)
  }
}

const ping = actor(protocol<Ping>('ping'), (context, gate: Gate) => new PingActor(context, gate))

interface Pong {
  ping: (left: number) => void
}

class PongActor implements Handlers<Pong> {
  readonly #ping: Ref<Ping>

  constructor(ping: Ref<Ping>) {
    this.#ping = ping
  }

  ping(left: number): void {
    this.#ping.tell('pong', left - 1)
  }
}

const pong = actor(protocol<Pong>('pong'), (_context, ping: Ref<Ping>) => new PongActor(ping))
