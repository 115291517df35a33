import { actor, type Deferred, type Protocol, protocol, relayed } from '@troupe/core'
import { store } from '@troupe/data'
import type { SimulatedClient, SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { type AddOptions, JobError, type Queue, type QueueOptions, queue, type Worker } from '@troupe/workflows'
import { join } from '../checks/members.ts'
import { ATTEMPTS, type Attempt, BACKOFF, type Entry, type Ledger, ledgerOf, RATE_LIMIT } from '../checks/queue-laws.ts'
import { placementOf, withChangingLoad } from '../faults/cpu-load.ts'
import { faultyEngine, withIdleLinks } from '../faults/engine.ts'
import { rowFilesOf } from '../faults/row-files.ts'

/** The payload of a job says how its handler behaves. */
interface Task {
  /** Empty for the jobs of the schedule. */
  readonly name: string
  readonly runsMs: number
  /** The number of first attempts that throw. */
  readonly failures: number
  /** Whether its first start postpones it. */
  readonly postpones?: boolean
  /** Whether it ends its process, in the runs that have poison. */
  readonly isPoison?: boolean
}

/** Gives the clients of the simulation access to the queue through each node. */
interface Desk {
  add: (job: readonly [task: Task, options: AddOptions]) => void
  /** Adds a job, and removes it again. */
  remove: (job: readonly [task: Task, options: AddOptions]) => void
  /** Adds a job, and cancels it when it may be active. */
  cancel: (job: readonly [task: Task, options: AddOptions]) => void
  /** Adds a job, and waits for its result. */
  call: (job: readonly [task: Task, options: AddOptions]) => void
  /** Adds a job, and then replaces it. */
  debounce: (job: readonly [task: Task, options: AddOptions]) => void
  purge: () => void
  schedule: () => void
  /** Pauses the queue for a moment. */
  pause: () => void
  /** The same with `forMs`. */
  hold: () => void
  /** Stops the node's worker gracefully, and starts another one. */
  replace: () => void
}

const Desk: Protocol<Desk> = protocol<Desk>('queue-desk')
const CONCURRENCY = 3
const LEASE_MS = 1_500
const TIMEOUT_MS = 2_500
const TICK_MS = 100
const HOLD_MS = 800
const DRAIN_MS = 60_000
/** Suspects are held back, and then run one at a time. */
export const POISONED_DRAIN_MS = 600_000

/** The choices of a run, and the queue of each node. */
const termsOf = (): { hasEngine: boolean; options: QueueOptions | null; queues: Map<string, Queue<Task>> } => ({
  hasEngine: false,
  options: null,
  queues: new Map(),
})

/** Starts a node with a worker. Half of the runs use the engine in memory, and the others the embedded store. */
export async function startQueue(node: SimulatedNode): Promise<void> {
  const { random } = node
  const terms = node.outside(termsOf)
  const ledger = node.outside(ledgerOf)
  if (terms.options === null) {
    terms.hasEngine = random.below(2) === 0
    ledger.hasRateLimit = random.below(3) === 0
    ledger.groupConcurrency = random.below(3) === 0 ? 2 : 1
    ledger.hasPoison = random.below(4) === 0
    ledger.keepsResults = random.below(2) === 0
    ledger.maxStalls = 1 + random.below(3)
    terms.options = {
      keepMs: ledger.keepsResults ? 3_600_000 : 0,
      groupConcurrency: ledger.groupConcurrency,
      attempts: ATTEMPTS,
      backoff: BACKOFF,
      maxStalls: ledger.maxStalls,
      shards: 1 + random.below(2),
      idleMs: 50 + random.below(2_000),
      ...(ledger.hasRateLimit && { rateLimit: RATE_LIMIT }),
    }
  }
  const engine = terms.hasEngine ? faultyEngine(node, 8_000, 2_000) : null
  const system = await join(
    node,
    {},
    engine === null ? { runtime: withChangingLoad(node) } : { seeds: [], membership: withIdleLinks(engine.membership) },
  )
  store(system, engine === null ? { disk: node.disk, ...rowFilesOf(node, system) } : { engine })
  const { shards = 1, ...options } = terms.options!
  const tasks = queue<Task>(system, 'tasks', {
    ...options,
    ...(engine === null ? placementOf(node, shards) : { shards }),
  })
  terms.queues.set(node.name, tasks)
  system.register(Desk, system.spawn(desk(tasks, node), { name: 'desk' }))
}

/** @param attempts the running ones of the process @returns a function that stops the worker */
function work(tasks: Queue<Task>, node: SimulatedNode, attempts: Set<Attempt>): () => Promise<void> {
  const ledger = node.outside(ledgerOf)
  const { system } = node
  const number = ++ledger.workers
  const signals = new Set<AbortSignal>()
  const running = (): number => [...signals].filter(({ aborted }) => !aborted).length
  const worker: Worker = tasks.work(
    async (
      { name, runsMs, failures, postpones, isPoison },
      { id, attempt: count, starts, signal, postpone, publish },
    ) => {
      const entry = ledger.entryOf(name || id)
      const attempt = ledger.start(entry, number, count)
      if (isPoison && ledger.hasPoison && !ledger.isRepaired) {
        ledger.poison(entry, attempts)
        node.exit(`${name} is poison`)
        await new Promise(() => {})
      }
      if (postpones && starts === 1) return postpone(TICK_MS)
      signals.add(signal)
      attempts.add(attempt)
      if (runsMs > TICK_MS) publish(name)
      ledger.check(running() <= CONCURRENCY, 'Q6', `a worker of ${node.name} runs ${running()} jobs`)
      for (let leftMs = ledger.isRepaired ? 0 : runsMs; leftMs > 0 && !signal.aborted; leftMs -= TICK_MS) {
        // A paused process learns late that its lease has ended, so only the due time of a timer counts.
        const dueMs = ledger.clock.now() + Math.min(TICK_MS, leftMs)
        await new Promise<void>((resolve) => system.after(Math.min(TICK_MS, leftMs), resolve))
        if (!signal.aborted) attempt.aliveMs = dueMs
      }
      signals.delete(signal)
      attempts.delete(attempt)
      attempt.end = {
        atMs: ledger.clock.now(),
        isCompleted: !signal.aborted && (ledger.isRepaired || count > failures),
      }
      if (!attempt.end.isCompleted) throw new Error('no luck')
      return `${name} in ${count}`
    },
    { concurrency: CONCURRENCY, leaseMs: LEASE_MS, timeoutMs: TIMEOUT_MS },
  )
  return async () => {
    await worker.stop()
    ledger.check(running() === 0, 'Q7', `a worker of ${node.name} has stopped with ${running()} running jobs`)
  }
}

function desk(tasks: Queue<Task>, node: SimulatedNode) {
  const ledger = node.outside(ledgerOf)
  const attempts = new Set<Attempt>()
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => node.system.after(ms, resolve))
  const resume = (): void => void ledger.resuming(() => tasks.resume()).catch(() => {})
  let stop = work(tasks, node, attempts)
  const add = async ([task, options]: readonly [Task, AddOptions], delayMs = options.delayMs): Promise<string> => {
    const entry = ledger.entryOf(task.name, options.group, delayMs)
    const { id, isNew } = await tasks.add(task, options)
    entry.savedMs ??= ledger.clock.now()
    entry.news += Number(isNew)
    return id
  }
  const cancel = async (job: readonly [Task, AddOptions]): Promise<void> => {
    const id = await add(job)
    const entry = ledger.entryOf(job[0].name)
    entry.job = { id, group: job[1].group ?? null }
    await sleep(node.random.below(3 * TICK_MS))
    const progress = (await tasks.get(id))?.progress ?? entry.name
    ledger.check(progress === entry.name, 'Q9', `${entry.name} has the progress of ${progress}`)
    entry.cancellation = 'unknown'
    entry.cancellation = (await tasks.cancel(entry.job)) ? 'done' : 'none'
  }
  const call = async (job: readonly [Task, AddOptions]): Promise<void> => {
    const id = await add(job)
    const entry = ledger.entryOf(job[0].name)
    entry.job = { id, group: job[1].group ?? null }
    void checkResult(ledger, tasks, entry, 15_000).catch(() => {})
  }
  const remove = async (job: readonly [Task, AddOptions]): Promise<void> => {
    const id = await add(job)
    const entry = ledger.entryOf(job[0].name)
    entry.removal = 'unknown'
    entry.removal = (await tasks.remove({ id, group: job[1].group })) ? 'done' : 'none'
  }
  const debounce = async ([task, options]: readonly [Task, AddOptions]): Promise<void> => {
    const named = { ...options, id: task.name }
    // In a group, an overdue job would keep the place of the one that it replaces.
    const hasMaxWait = options.group === undefined && options.delayMs !== 0
    const debounced = {
      id: task.name,
      priority: options.priority,
      debounceMs: options.delayMs,
      maxWaitMs: options.delayMs,
    }
    await add([task, hasMaxWait ? debounced : named], options.delayMs)
    await sleep(node.random.below(TICK_MS))
    const first = ledger.entryOf(task.name)
    const leftMs = Math.max(0, first.sentMs + first.delayMs - ledger.clock.now())
    const second = ledger.entryOf(`${task.name} again`, options.group, hasMaxWait ? leftMs : options.delayMs)
    // A purge may still have a request for the first job on its way.
    second.mayBeDropped ||= first.mayBeDropped
    first.mayBeDropped = true
    second.replaces = first
    await add([{ ...task, name: second.name }, hasMaxWait ? debounced : { ...named, replace: true }])
  }
  return actor(Desk, (ctx) => {
    const answer = (work: Promise<unknown>): Deferred<void> => {
      const reply = ctx.reply<void>()
      work.then(
        () => reply.resolve(),
        (error) => reply.reject(relayed(error)),
      )
      return reply
    }
    return {
      add: (job) => answer(add(job)),
      remove: (job) => answer(remove(job)),
      cancel: (job) => answer(cancel(job)),
      call: (job) => answer(call(job)),
      debounce: (job) => answer(debounce(job)),
      purge: () => answer(ledger.purging(() => tasks.purge())),
      schedule: () => answer(tasks.schedule('tick', { name: '', runsMs: 0, failures: 0 }, { cron: '* * * * * *' })),
      pause: () => answer(tasks.pause().then(() => node.system.after(300, resume))),
      hold: () => answer(ledger.pausing(HOLD_MS, () => tasks.pause({ forMs: HOLD_MS }))),
      replace: () => {
        const stopOld = stop
        stop = work(tasks, node, attempts)
        void stopOld()
      },
    }
  })
}

async function checkResult(ledger: Ledger, tasks: Queue<Task>, entry: Entry, timeoutMs: number): Promise<void> {
  if (!ledger.keepsResults || entry.job === null) return
  try {
    ledger.result(entry, { value: await tasks.result(entry.job, { timeoutMs }) })
  } catch (error) {
    if (!(error instanceof JobError) || error.reason === 'timeout') throw error
    ledger.result(entry, error)
  }
}

/** Runs one operation of a client, on any node. */
export async function useQueue(client: SimulatedClient): Promise<void> {
  const { random, system } = client
  const desks = system.findAll(Desk)
  if (desks.length === 0) return
  const oneOf = <T>(...values: readonly T[]): T => values[random.below(values.length)]!
  const name = `job ${client.unique()}`
  const task = {
    name,
    runsMs: oneOf(0, 0, 0, 0, 30, 30, 30, 300, 300, 2_000, 1e9),
    failures: oneOf(0, 0, 0, 0, 1, 2, 3),
    postpones: random.below(8) === 0,
    isPoison: random.below(15) === 0,
  }
  const options = {
    group: oneOf(undefined, undefined, 'a', 'b', 'c'),
    priority: oneOf(0, 0, -1, 5),
    delayMs: oneOf(0, 0, 0, 700),
  }
  const send = (f: keyof Desk, payload?: unknown): Promise<unknown> =>
    client.operation(f, { key: name }, () => oneOf(...desks).ask(f, payload as never, { timeoutMs: 2_000 }))
  const one = random.below(37)
  if (one === 36) await send('hold')
  else if (one >= 33) await send('cancel', [task, options])
  else if (one >= 30) await send('call', [task, options])
  else if (one < 2) await send(random.below(12) === 0 ? 'purge' : oneOf('schedule', 'pause', 'replace', 'replace'))
  else if (one < 5) await send('remove', [task, options])
  else if (one < 8) await send('debounce', [task, options])
  else if (one < 18) await send('add', [task, options])
  else for (let i = 0; i < 2; i++) await send('add', [task, { ...options, id: name }])
}

/** Waits until all jobs have run, retries the dead letters, and reports the broken laws. */
export async function auditQueue(cluster: SimulatedCluster): Promise<void> {
  const { world } = cluster
  const [node] = cluster.nodes.values()
  const ledger = node!.outside(ledgerOf)
  const { queues } = node!.outside(termsOf)
  const endMs = cluster.nowMs + (ledger.hasPoison ? POISONED_DRAIN_MS : DRAIN_MS)
  let last: unknown
  // A node may still be marked as down, and then its requests never end.
  const until = async <T>(step: (tasks: Queue<Task>) => Promise<T | null>): Promise<T> => {
    while (cluster.nowMs < endMs) {
      const tried = step(queues.get(node!.name)!).catch((error) => {
        last = error
        return null
      })
      const result = await Promise.race([tried, cluster.sleep(10_000)])
      if (result != null) return result
      await cluster.sleep(500)
    }
    throw new Error(`the queue does not drain: ${Error.isError(last) ? last.message : JSON.stringify(last)}`)
  }
  const drained = async (tasks: Queue<Task>) => {
    await tasks.unschedule('tick')
    await ledger.resuming(() => tasks.resume())
    const status = await tasks.status()
    last = status.counts
    const { waiting, delayed, active } = status.counts
    return waiting === 0 && delayed === 0 && active === 0 ? status : null
  }
  const deadOf = async (tasks: Queue<Task>) => {
    const dead = []
    for await (const job of tasks.deadLetters()) dead.push(job)
    return dead
  }
  try {
    await until(drained)
    // Requests whose clients have given up, and the last job of the schedule, may still be on their way.
    await cluster.sleep(2_000)
    await until(drained)
    ledger.drained(await until(deadOf))
    let rounds = 0
    await until(async (tasks) => {
      ledger.isRetryTorn = ++rounds > 1
      const { failed } = await tasks.each({ status: 'dead' }, (job) => tasks.retry(job))
      return failed === 0 ? true : null
    })
    ledger.audit(await until(drained))
    await until((tasks) =>
      Promise.all(Array.from(ledger.entries.values(), (one) => checkResult(ledger, tasks, one, 5_000))),
    )
  } catch (error) {
    world.violations.push({ kind: 'liveness', name: 'Q1', message: (error as Error).message, atMs: world.nowMs })
  }
  for (const [name, message] of ledger.complaints)
    world.violations.push({ kind: 'safety', name, message, atMs: world.nowMs })
}
