import { Gate, type Pass, type Prepare } from '../runtime.ts'
import type { Size } from '../workloads.ts'
import { type Behaviour, type Kit, spawn } from './kit.ts'

export function pingpong<R>(kit: Kit<R>): Prepare {
  return async ({ each }: Size): Promise<Pass> => {
    const gate = new Gate()
    const ping = new Ping(kit, gate)
    const pong = new Pong(kit)
    const pingRef = await spawn(kit, ping)
    const pongRef = await spawn(kit, pong)
    ping.pong = pongRef
    pong.ping = pingRef
    return () =>
      gate.pass(() => {
        ping.pongs = 0
        kit.tell(pongRef, each)
      })
  }
}

class Ping<R> implements Behaviour<number> {
  pong: R | null = null
  pongs = 0
  readonly #kit: Kit<R>
  readonly #gate: Gate

  constructor(kit: Kit<R>, gate: Gate) {
    this.#kit = kit
    this.#gate = gate
  }

  receive(left: number): void {
    this.pongs++
    if (left > 0) this.#kit.tell(this.pong!, left)
    else this.#gate.open(2 * this.pongs)
  }
}

class Pong<R> implements Behaviour<number> {
  ping: R | null = null
  readonly #kit: Kit<R>

  constructor(kit: Kit<R>) {
    this.#kit = kit
  }

  receive(left: number): void {
    this.#kit.tell(this.ping!, left - 1)
  }
}
