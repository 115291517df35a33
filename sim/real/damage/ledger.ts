import { setTimeout as sleep } from 'node:timers/promises'
import type { Random } from '@troupe/core'
import type { Machine } from './processes.ts'

const ROWS = 4_000
const ACCOUNTS = 1_000
const CLIENTS = 8
const LISTED = 40

/** The number of acknowledged writes of a key, and of those that may have been applied. */
interface Count {
  least: number
  most: number
}

/** Puts load on the nodes, and judges each reply. Each key has one writer, and its value counts its writes. */
export class Ledger {
  readonly figures = { reads: 0, writes: 0, failed: 0 }
  /** The replies that contradict acknowledged writes. */
  readonly wrong: string[] = []
  readonly #machines: readonly Machine[]
  readonly #random: Random
  readonly #rows: Count[] = Array.from({ length: ROWS }, () => ({ least: 0, most: 0 }))
  readonly #accounts: Count[] = Array.from({ length: ACCOUNTS }, () => ({ least: 0, most: 0 }))
  #clients: Promise<unknown> | null = null
  #isLoading = false

  constructor(machines: readonly Machine[], random: Random) {
    this.#machines = machines
    this.#random = random
  }

  /** Writes each key once. */
  async fill(): Promise<void> {
    await this.#each(ROWS, (machine, i) => this.#update(machine, i))
    await this.#each(ACCOUNTS, (machine, i) => this.#deposit(machine, i))
  }

  /** Reads each key. Rejects if a read fails. */
  async audit(): Promise<void> {
    await this.#each(ROWS / LISTED, (machine, i) => this.#list(machine, i * LISTED))
    await this.#each(ACCOUNTS, (machine, i) => this.#balance(machine, i))
  }

  async #each(count: number, work: (machine: Machine, i: number) => Promise<void>): Promise<void> {
    let next = 0
    const client = async (_: unknown, i: number): Promise<void> => {
      while (next < count) await work(this.#machines[i % this.#machines.length]!, next++)
    }
    await Promise.all(Array.from({ length: 8 * CLIENTS }, client))
  }

  startLoad(): void {
    this.#isLoading = true
    this.#clients = Promise.all(Array.from({ length: CLIENTS }, (_, client) => this.#run(client)))
  }

  async stopLoad(): Promise<void> {
    this.#isLoading = false
    await this.#clients
  }

  async #run(client: number): Promise<void> {
    const random = this.#random
    const own = (count: number): number => client + CLIENTS * random.below(count / CLIENTS)
    const requests: readonly ((machine: Machine) => Promise<void>)[] = [
      (machine) => this.#update(machine, own(ROWS)),
      (machine) => this.#deposit(machine, own(ACCOUNTS)),
      (machine) => this.#balance(machine, random.below(ACCOUNTS)),
      (machine) => this.#list(machine, random.below(ROWS - LISTED)),
    ]
    for (; this.#isLoading; await sleep(10)) {
      const machine = this.#machines[random.below(this.#machines.length)]!
      if (machine.isServing) await requests[random.below(requests.length)]!(machine).catch(() => this.figures.failed++)
    }
  }

  async #update(machine: Machine, i: number): Promise<void> {
    const count = this.#rows[i]!
    const row = await machine.ask('get', keyOf(i))
    const version = row === null ? 0 : versionIn(i, row.value)
    this.#judge(`row ${i}`, version, count.least, count)
    count.most = Math.max(count.most, version + 1)
    await machine.ask('put', keyOf(i), valueFor(i, version + 1), row?.revision ?? 0)
    count.least = Math.max(count.least, version + 1)
    this.figures.writes++
  }

  async #list(machine: Machine, from: number): Promise<void> {
    const before = this.#rows.slice(from, from + LISTED).map(({ least }) => least)
    const found = new Map(await machine.ask('list', keyOf(from), keyOf(from + LISTED)))
    if (found.size > LISTED) this.wrong.push(`a listing of ${LISTED} rows has ${found.size}`)
    for (const [offset, least] of before.entries()) {
      const i = from + offset
      const value = found.get(keyOf(i))
      this.#judge(`listed row ${i}`, value === undefined ? 0 : versionIn(i, value), least, this.#rows[i]!)
    }
  }

  async #deposit(machine: Machine, i: number): Promise<void> {
    const count = this.#accounts[i]!
    count.most++
    const cents = await machine.ask('deposit', keyOf(i))
    this.#judge(`account ${i} after a deposit`, cents, count.least + 1, count)
    count.least = Math.max(count.least + 1, cents)
    this.figures.writes++
  }

  async #balance(machine: Machine, i: number): Promise<void> {
    const count = this.#accounts[i]!
    const { least } = count
    this.#judge(`account ${i}`, await machine.ask('balance', keyOf(i)), least, count)
  }

  /** @param least the writes that were acknowledged before the request */
  #judge(what: string, found: number, least: number, { most }: Count): void {
    this.figures.reads++
    if (!(found >= least && found <= most)) this.wrong.push(`${what} has ${found} writes, not ${least} to ${most}`)
  }
}

function keyOf(i: number): string {
  return `key-${String(i).padStart(5, '0')}`
}

/** Every fiftieth value is larger than a page. */
function valueFor(i: number, version: number): string {
  return `${version} `.padEnd(i % 50 === 0 ? 10_000 : 400, `${i}.${version};`)
}

/** NaN for a value that nobody has written. */
function versionIn(i: number, value: string): number {
  const version = Number.parseInt(value, 10)
  return value === valueFor(i, version) ? version : Number.NaN
}
