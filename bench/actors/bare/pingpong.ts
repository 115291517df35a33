import { Gate, type Pass } from '../runtime.ts'
import type { Size } from '../workloads.ts'
import { tell } from './loop.ts'

export function pingpong({ each }: Size): Pass {
  const gate = new Gate()
  const ping = new Ping(gate)
  return () => gate.pass(() => tell(ping, 'serve', each))
}

class Ping {
  readonly #gate: Gate
  readonly #pong: Pong
  #pongs = 0

  constructor(gate: Gate) {
    this.#gate = gate
    this.#pong = new Pong(this)
  }

  serve(rounds: number): void {
    this.#pongs = 0
    tell(this.#pong, 'ping', rounds)
  }

  pong(left: number): void {
    this.#pongs++
    if (left > 0) tell(this.#pong, 'ping', left)
    else this.#gate.open(2 * this.#pongs)
  }
}

class Pong {
  readonly #ping: Ping

  constructor(ping: Ping) {
    this.#ping = ping
  }

  ping(left: number): void {
    tell(this.#ping, 'pong', left - 1)
  }
}
