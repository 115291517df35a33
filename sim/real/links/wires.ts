import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Namespaces } from '@troupe/test-tools/namespaces'

const WIRE = fileURLToPath(new URL('wire.py', import.meta.url))
/** The Ethernet address of no host. */
const NOBODY = '02:00:00:00:00:01'

/** The shaping of a host's outgoing packets. */
export interface Uplink {
  readonly delayMs?: number
  readonly lossPercent?: number
  /** Default 1,000. */
  readonly megabits?: number
}

/** This machine lacks something that the run needs. */
export class UnsupportedError extends Error {}

/** Puts a wire between each host and the switch of its namespaces. All of it ends with those namespaces, and with `close`. */
export class Wires {
  readonly #spaces: Namespaces
  readonly #wires: ChildProcess[] = []

  constructor(spaces: Namespaces) {
    this.#spaces = spaces
  }

  /** @throws {UnsupportedError} */
  async connect(hosts: number): Promise<void> {
    const hub = this.#spaces.hubWrapper
    run(hub, 'python3 --version')
    for (let host = 0; host < hosts; host++) {
      run(hub, `ip link set p${host} nomaster`)
      run(hub, `ip link add name w${host} type veth peer name s${host}`)
      run(hub, `ip link set s${host} master here up`)
      run(hub, `ip link set w${host} up`)
      // Otherwise the kernel hands over many segments as one frame, which would be lost together.
      run(this.#spaces.at(host).wrapper, 'ip link set e0 gso_max_segs 1')
      const [command, ...args] = [...hub, 'python3', WIRE, `p${host}`, `w${host}`]
      const wire = spawn(command!, args, { stdio: ['pipe', 'pipe', 'inherit'] })
      this.#wires.push(wire)
      await Promise.race([once(wire.stdout!, 'data'), once(wire, 'exit')])
      if (wire.exitCode !== null) throw new UnsupportedError('python3 cannot open a packet socket')
      this.set(host, {})
    }
  }

  /** A narrow link queues packets for 400 ms, as the router of a home or an office does. */
  set(host: number, { delayMs = 0, lossPercent = 0, megabits = 1_000 }: Uplink): void {
    run(this.#spaces.hubWrapper, `tc qdisc replace dev w${host} root tbf rate ${megabits}mbit burst 32k latency 400ms`)
    this.#wires[host]!.stdin!.write(`${delayMs} ${lossPercent}\n`)
  }

  /** The packets of one host to another vanish, without an error for their sender. */
  cut(from: number, to: number): void {
    const { host } = this.#spaces.at(to)
    run(this.#spaces.at(from).wrapper, `ip neighbour replace ${host} lladdr ${NOBODY} dev e0 nud permanent`)
  }

  restore(from: number, to: number): void {
    run(this.#spaces.at(from).wrapper, `ip neighbour del ${this.#spaces.at(to).host} dev e0`)
  }

  close(): void {
    for (const wire of this.#wires) wire.kill('SIGKILL')
  }
}

/** @throws {UnsupportedError} */
function run([command, ...args]: readonly string[], line: string): void {
  const { status, stderr, error } = spawnSync(command!, [...args, ...line.split(' ')], { encoding: 'utf8' })
  if (status !== 0) throw new UnsupportedError(`${line}: ${error?.message ?? stderr.trim()}`)
}
