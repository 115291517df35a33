import type { ActorSystem } from '@troupe/core'
import type { EntityRef } from '@troupe/data'
import { patientMs } from '../options.ts'
import {
  type Added,
  BATCH_BYTES,
  BATCH_JOBS,
  type JobFilter,
  type JobInfo,
  type LeasedJob,
  type NewJob,
  type Page,
  type QueueMessages,
} from './messages.ts'
import type { Worker } from './worker.ts'

/** Jobs that are sent to a partition together. */
interface Batch {
  readonly jobs: NewJob[]
  readonly added: Promise<readonly Added[]>
}

/** The parts of a queue that its lanes share. */
export interface LaneHost {
  readonly system: ActorSystem
  readonly workers: ReadonlySet<Worker>
  /** Called when a lane's batch takes no more jobs. */
  onBatch(lane: Lane, isFull: boolean): void
}

/** A larger payload has a request of its own, so that the request fits in a message, and its rejection affects no other job. */
const SHARED_PAYLOAD_BYTES = 256 * 1024
/** An entity repeats an answer of up to 16 KiB for a retried request. An `add` with a claim must not lose that. */
const CLAIMED_BYTES = 15 * 1024
/** An upper bound for a leased job without its payload and its name. */
const LEASE_BYTES = 100

/** The requests of this node to one partition. They take effect in the order of the calls. */
export class Lane {
  readonly #host: LaneHost
  readonly #ref: EntityRef<QueueMessages>
  /** The batch that accepts more jobs. */
  #open: Batch | null = null
  /** Changes wait for it. A burst that was sent whole would time out, and each retry would send it again. */
  #gate: Promise<unknown> = Promise.resolve()
  /** The payloads that were added behind the gate. */
  #bytes = 0

  constructor(host: LaneHost, ref: EntityRef<QueueMessages>) {
    this.#host = host
    this.#ref = ref
  }

  add(job: NewJob): Promise<Added> {
    const isAlone = job.payload.length > SHARED_PAYLOAD_BYTES
    if (isAlone) this.#open = null
    const batch = this.#batch()
    if (isAlone) this.#open = null
    const index = batch.jobs.push(job) - 1
    this.#bytes += job.payload.length
    if (this.#bytes >= BATCH_BYTES) {
      this.#open = null
      this.#gate = Promise.allSettled([batch.added])
      this.#bytes = 0
    }
    if (index === BATCH_JOBS - 1) this.#host.onBatch(this, true)
    return batch.added.then((added) => added[index]!)
  }

  /** The jobs of one synchronous run of code share a request. */
  #batch(): Batch {
    if (this.#open !== null && this.#open.jobs.length < BATCH_JOBS) return this.#open
    const { system } = this.#host
    const untilMs = system.clock.now() + patientMs(system)
    const jobs: NewJob[] = []
    const added = this.#gate.then(() => {
      if (this.#open?.jobs === jobs) this.#open = null
      this.#host.onBatch(this, false)
      return this.#send(jobs, Math.max(1, Math.ceil(untilMs - system.clock.now())))
    })
    this.#open = { jobs, added }
    return this.#open
  }

  #send(jobs: readonly NewJob[], timeoutMs: number): Promise<readonly Added[]> {
    const { workers } = this.#host
    for (const worker of workers.size > 0 && areClaimable(jobs) ? workers : []) {
      const claimed = worker.claim(this.#ref.key, jobs.length)
      if (claimed === null) continue
      const answer = this.#ref.ask('add', jobs.with(0, { ...jobs[0]!, claim: claimed.claim }), { timeoutMs })
      answer.then(
        (all) => claimed.end((all[jobs.length] as readonly LeasedJob[] | undefined) ?? []),
        () => claimed.end(null),
      )
      return answer as Promise<readonly Added[]>
    }
    return this.#ref.ask('add', jobs, { timeoutMs }) as Promise<readonly Added[]>
  }

  /** Sends a request after the jobs that were added before it, and ahead of those that are added later. */
  afterAdds<R>(ask: (partition: EntityRef<QueueMessages>) => Promise<R>): Promise<R> {
    this.#open = null
    return this.#gate.then(() => ask(this.#ref))
  }

  /** Lists the jobs of the partition, including those that this process has added before. */
  async *pages(filter: JobFilter): AsyncGenerator<Page> {
    let page = await this.afterAdds((partition) => partition.ask('list', [filter, null]))
    yield page
    while (page.next !== null) {
      page = await this.#ref.ask('list', [filter, page.next])
      yield page
    }
  }

  /** Yields dead letters last, and those of a group in the order in which they were added, so that their retries keep that order. */
  async *list(filter: JobFilter): AsyncGenerator<JobInfo> {
    const dead: { readonly job: JobInfo; readonly place: number }[] = []
    for await (const { jobs, places } of this.pages(filter))
      for (const [i, job] of jobs.entries())
        if (job.status === 'dead') dead.push({ job, place: places?.[i] ?? 0 })
        else yield job
    // The index of dead letters starts with the latest one. Without places, the order of their deaths remains.
    dead.reverse().sort((a, b) => a.place - b.place || a.job.atMs! - b.job.atMs!)
    for (const { job } of dead) yield job
  }
}

/** Whether the jobs may start immediately, and are small enough for a claim. */
function areClaimable(jobs: readonly NewJob[]): boolean {
  let bytes = 0
  for (const { id, isNamed, group, payload, delayMs, replaces, trace } of jobs) {
    if (delayMs > 0 || replaces) return false
    bytes += LEASE_BYTES + payload.length + (isNamed ? 3 : 1) * id.length + 3 * (group?.length ?? 0)
    bytes += trace?.length ?? 0
  }
  return bytes <= CLAIMED_BYTES
}
