import type { World } from '@troupe/testkit'
import { type AddOptions, FinalError, type FullWorkContext, type JobName, type Queue } from '@troupe/workflows'
import { type ClientQueue, queue as clientQueue } from '@troupe/workflows/client'
import { LATE_MS, Mismatch, Model } from './model.ts'
import { DELAY_MS, groupOf, type Line, type Op } from './program.ts'
import type { Payload, Site } from './site.ts'

/** A call of the handler, which runs until a line ends it. */
interface Attempt extends Payload {
  readonly atMs: number
  readonly context: FullWorkContext
  resolve(result: unknown): void
  reject(error: Error): void
}

const NODE = 'n1'
const LEASE_MS = 20_000
export const PATIENT = { timeoutMs: 60_000 } as const
/** An action on all jobs is slow, as with a large backlog, so that a job that it frees has the time to start. */
const SLOWLY = { perSecond: 10 } as const
const BULK_MS = 2_000
const BULK: readonly Op[] = ['cancel all', 'retry all', 'purge']

/** Runs each line on the queue and on the model, and then compares the two. It uses only the public API. */
export class Director {
  readonly #world: World
  readonly #site: Site
  readonly #model: Model
  /** The attempts that the model has not seen yet, and the running ones that it has. */
  readonly #started: Attempt[] = []
  #running: Attempt[] = []
  /** The ids that the server has given to the jobs of the client. */
  readonly #ids = new Map<string, string>()
  #client: ClientQueue<Payload> | null = null

  constructor(world: World, site: Site) {
    this.#world = world
    this.#site = site
    this.#model = new Model(site.terms!)
  }

  get #queue(): Queue<Payload> {
    return this.#site.queue!
  }

  /** @param onLine called before each line @throws {Mismatch} */
  async run(program: readonly Line[], onLine: (line: Line) => void): Promise<void> {
    const model = this.#model
    const step = async (line: Line): Promise<void> => {
      await this.#avoidTimers(BULK.includes(line.op) ? BULK_MS : LATE_MS)
      onLine(line)
      model.line++
      await this.#perform(line)
      await this.#world.sleep(LATE_MS)
      await this.#avoidTimers(LATE_MS)
      await this.#compare()
    }
    this.#work()
    for (const line of program) await step(line)
    await step({ op: 'resume', name: '' })
    while (model.in('open', 'active').length > 0)
      await step({ op: this.#running.length > 0 ? 'complete' : 'wait', name: '' })
  }

  #work(): void {
    const handler = (payload: Payload, context: FullWorkContext): Promise<unknown> =>
      new Promise((resolve, reject) =>
        this.#started.push({ ...payload, atMs: this.#world.nowMs, context, resolve, reject }),
      )
    this.#queue.work(handler, { concurrency: this.#site.terms!.concurrency, leaseMs: LEASE_MS, stopTimeoutMs: 0 })
  }

  /** Waits until no delay ends within a time, so that a line has only one correct outcome. It then updates the model. */
  async #avoidTimers(aheadMs: number): Promise<void> {
    const world = this.#world
    const isNear = (atMs: number): boolean => atMs > world.nowMs - LATE_MS && atMs < world.nowMs + aheadMs
    while (this.#model.timers.some(isNear)) await world.sleep(LATE_MS)
    this.#model.nowMs = world.nowMs
    for (const attempt of this.#started.splice(0)) {
      this.#model.start(attempt.name, attempt.line, attempt.context.attempt, attempt.atMs)
      this.#running.push(attempt)
    }
    this.#running = this.#running.filter(({ context }) => !context.signal.aborted)
  }

  async #perform({ op, name }: Line): Promise<void> {
    const model = this.#model
    const queue = this.#queue
    const expect = (wanted: unknown, actual: unknown): void => check(`${op} has a wrong answer`, wanted, actual)
    switch (op) {
      case 'add':
        return expect(model.apply('add', name), await this.#add(name, {}))
      case 'add delayed':
        return expect(model.apply('add', name, DELAY_MS), await this.#add(name, { delayMs: DELAY_MS }))
      case 'replace':
        return expect(model.apply('replace', name), await this.#add(name, { replace: true }))
      case 'debounce':
        return expect(model.apply('replace', name, DELAY_MS), await this.#add(name, { debounceMs: DELAY_MS }))
      case 'request':
        return check('Q2 a repeated key adds a job', model.request(name), await this.#request(name))
      case 'cancel':
      case 'retry':
        return expect(model.apply(op, name), await queue[op](this.#nameOf(name)))
      case 'remove': {
        // An absent job may have left the record of its cancellation, which `remove` deletes too.
        const isAbsent = model.stateOf(name) === 'absent'
        return expect(model.apply(op, name), (await queue.remove(this.#nameOf(name))) && !isAbsent)
      }
      case 'cancel all':
        return expect(model.applyToAll('cancel'), (await queue.each({}, (job) => queue.cancel(job), SLOWLY)).changed)
      case 'retry all':
        return expect(model.applyToAll('retry'), (await queue.each({}, (job) => queue.retry(job))).changed)
      case 'purge':
        return expect(model.applyToAll('purge'), (await queue.purge(SLOWLY)).changed)
      case 'pause':
        model.pause(Number.POSITIVE_INFINITY)
        return queue.pause()
      case 'pause briefly':
        model.pause(DELAY_MS)
        return queue.pause({ forMs: DELAY_MS })
      case 'resume':
        model.resume()
        return queue.resume()
      case 'wait':
        return this.#world.sleep(DELAY_MS)
      case 'stop':
      case 'crash':
      case 'script':
        return this.#restart(op)
      default:
        return this.#endAttempt(op)
    }
  }

  /** An id that begins like a generated one selects its partition, within which the order is strict. */
  #nameOf(name: string): JobName {
    return { id: this.#ids.get(name) ?? `0~${name}`, group: groupOf(name) }
  }

  async #add(name: string, options: AddOptions): Promise<boolean> {
    const { id, group } = this.#nameOf(name)
    const added = this.#queue.add({ name, line: this.#model.line }, { id, group: group ?? undefined, ...options })
    return added.then(({ isNew }) => isNew, asDuplicate)
  }

  async #request(key: string): Promise<boolean> {
    if (this.#client === null) {
      this.#world.add(
        'page',
        async (node) => (this.#client = clientQueue(await node.createClient({ seeds: node.others }), 'jobs')),
        true,
      )
      await this.#world.boot('page')
    }
    const { id, isNew } = await this.#client!.add({ name: key, line: this.#model.line }, { id: key, ...PATIENT }).catch(
      (error) => ({ id: '', isNew: asDuplicate(error) }),
    )
    if (isNew) this.#ids.set(key, id)
    return isNew
  }

  async #endAttempt(op: Op): Promise<void> {
    const model = this.#model
    const attempt = this.#running.shift()
    if (attempt === undefined) return
    const job = model.jobs.get(attempt.name)!
    if (op === 'fail' || op === 'fail finally') {
      model.fail(job, op === 'fail finally')
      return attempt.reject(op === 'fail' ? new Error('failed') : new FinalError('failed'))
    }
    if (op === 'meet a 429') await this.#perform({ op: 'pause briefly', name: '' })
    if (op === 'complete') model.complete(job)
    else {
      model.postpone(job, 0)
      attempt.context.postpone(0)
    }
    attempt.resolve(attempt.line)
  }

  async #restart(op: 'stop' | 'crash' | 'script'): Promise<void> {
    const world = this.#world
    const active = this.#model.in('active')
    // A job that stalls twice is a suspect, which the scenario `queues` covers.
    const crashes = op === 'crash' && !active.some((job) => this.#model.stalled.has(job))
    if (crashes) {
      for (const job of active) this.#model.stalled.add(job)
      world.crash(NODE)
    } else await world.stop(NODE)
    this.#model.applyToAll('stop')
    this.#running = []
    if (op === 'script') {
      await this.#boot(true)
      await world.stop(NODE)
    }
    await this.#boot(false)
    if (crashes && active.length > 0) await world.sleep(1.2 * LEASE_MS)
    this.#work()
    // A worker staggers the starts of stalled jobs.
    if (crashes) await world.sleep(BULK_MS)
  }

  async #boot(isScript: boolean): Promise<void> {
    this.#site.isScript = isScript
    await this.#world.boot(NODE)
    await this.#queue.status(PATIENT)
    await this.#world.sleep(BULK_MS)
  }

  async #compare(): Promise<void> {
    const model = this.#model
    check('Q1 a due job does not start', undefined, model.startable?.name)
    const namesOf = (jobs: readonly Payload[]): readonly string[] => jobs.map(({ name }) => name).sort()
    check('Q3 other attempts are running', namesOf(model.in('active')), namesOf(this.#running))
    const counts = { waiting: 0, delayed: 0, active: 0, dead: 0, completed: 0 }
    const compared = [...model.jobs.values()].map(async ({ name, line, failures }) => {
      const state = model.stateOf(name)
      const status = state === 'behind' || state === 'due' ? 'waiting' : state
      counts[status as keyof typeof counts]++
      const job = await this.#queue.get(this.#nameOf(name))
      if (state === 'completed') check('Q9 a result is lost', [name, line], [name, job?.result])
      check(
        'a job has a wrong state',
        [name, status, line, failures],
        [name, job?.status, job?.payload?.line, job?.failures],
      )
    })
    const [status] = await Promise.all([this.#queue.status(), ...compared])
    // The queue also counts the completed jobs that are gone.
    check('the counts are wrong', counts, { ...status.counts, completed: counts.completed })
  }
}

function check(rule: string, wanted: unknown, actual: unknown): void {
  const [ofModel, ofQueue] = [wanted, actual].map((value) => JSON.stringify(value))
  if (ofModel !== ofQueue) throw new Mismatch(rule, `expected ${ofModel}, and got ${ofQueue}`)
}

/** Each job has a new payload, so a duplicate is refused. */
function asDuplicate(error: Error): false {
  if (error.message.includes('already used')) return false
  throw error
}
