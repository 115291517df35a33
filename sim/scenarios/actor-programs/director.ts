import type { SystemEvent } from '@troupe/core'
import type { SimulatedCluster } from '@troupe/testkit'
import { type Entry, Journal } from './journal.ts'
import { complaintsOf } from './laws.ts'
import { type Deployment, deploy, FRONTS, PLACES } from './places.ts'
import { drawProgram, type Line, pick, printed } from './program.ts'
import { session, useJournal } from './service.ts'

/** Longer than any program needs, so that each timeout is a violation. */
const TIMEOUT_MS = 20_000
/** The time for handshakes before a program, and for the last tells after it. */
const SETTLE_MS = 1_000

/** Runs one program in each place, and reports each law that it breaks once. */
export async function runEverywhere(cluster: SimulatedCluster): Promise<void> {
  const { world } = cluster
  const random = world.random.stream('program')
  const program = drawProgram(random)
  const fronts = PLACES.map((place) => (place === 'page' ? 'none' : pick(random, FRONTS)))
  const lines = cluster.shrinkable(program.lines)
  // A run without any operation would not count.
  await cluster.operation('begin', {}, async () => {})
  const broken = new Map<string, string>()
  for (const [index, place] of PLACES.entries()) {
    const front = fronts[index]!
    const journal = new Journal(world)
    useJournal(journal)
    const director = new Director(await deploy(world, place, front, program.interleaves), journal)
    await director.run(lines)
    for (const { law, detail } of complaintsOf(journal, place, front))
      broken.getOrInsert(law, `${detail}; place ${place}, front ${front}, interleave ${program.interleaves}`)
  }
  for (const [name, detail] of broken) {
    const message = `${detail}, in this program:\n  ${lines.map(printed).join('\n  ')}`
    world.violations.push({ kind: 'safety', name, message, atMs: world.nowMs })
  }
}

/** Performs the lines of a program in one place, and notes their outcomes. */
class Director {
  readonly #deployment: Deployment
  readonly #journal: Journal
  /** The asks and stops that were begun. */
  readonly #begun: Promise<unknown>[] = []

  constructor(deployment: Deployment, journal: Journal) {
    this.#deployment = deployment
    this.#journal = journal
  }

  async run(lines: readonly Line[]): Promise<void> {
    const { host, caller } = this.#deployment
    const { world } = this.#journal
    const systems = new Set([caller, host])
    for (const system of systems) system.events.subscribe((event: SystemEvent) => this.#seen(event))
    await world.sleep(SETTLE_MS)
    for (const line of lines) {
      if (line.op === 'wait') await world.sleep(line.ms)
      else if (line.op === 'ask') this.#ask(line)
      else if (line.op === 'burst') this.#burst(line)
      else if (line.op === 'connect') this.#connect(line)
      else this.#stop(line)
    }
    await Promise.all(this.#begun)
    await world.sleep(5 * SETTLE_MS)
    for (const system of systems) await system.stop()
  }

  #seen(event: SystemEvent): void {
    if (event.type === 'dead-letter' && event.message === 'note') this.#journal.deadTells++
  }

  #ask({ message, request, abortAfterMs }: Extract<Line, { op: 'ask' }>): void {
    const { world, entries } = this.#journal
    const entry: Entry = { request, runs: [], printedMs: null, abortedMs: null, end: null }
    entries.set(request.mark, entry)
    const controller = new AbortController()
    const options = { timeoutMs: TIMEOUT_MS, ...(abortAfterMs !== null && { signal: controller.signal }) }
    const ended = this.#deployment.ref.ask(message, request, options).then(
      (value) => Object.assign(entry, { end: { value } }),
      (error) => Object.assign(entry, { end: { error } }),
    )
    this.#begun.push(ended)
    if (abortAfterMs === null) return
    world.at(world.nowMs + abortAfterMs, () => {
      if (entry.end === null) entry.abortedMs = world.nowMs
      controller.abort()
    })
  }

  #burst({ tells, bytes }: Extract<Line, { op: 'burst' }>): void {
    const journal = this.#journal
    const content = new Uint8Array(bytes)
    for (let number = 0; number < tells; number++) {
      if (this.#deployment.ref.tell('note', { key: 'red', number, bytes: content })) journal.tells.set(number, 0)
      else journal.rejectedTells++
    }
  }

  #connect({ ms }: Extract<Line, { op: 'connect' }>): void {
    const { host } = this.#deployment
    const { world, hasStopped } = this.#journal
    if (hasStopped) return
    const ref = host.spawn(session, { args: ms })
    this.#begun.push(world.sleep(1).then(() => host.stop(ref)))
  }

  #stop({ what }: Extract<Line, { op: 'stop' }>): void {
    const { host, hosted } = this.#deployment
    this.#journal.hasStopped = true
    if (what === 'system' || hosted.length === 0) this.#begun.push(host.stop())
    else this.#begun.push(...hosted.map((ref) => host.stop(ref)))
  }
}
