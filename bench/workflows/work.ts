export const IN_FLIGHT = 64
/** The payload of each job. */
export const MAIL = { to: 'ada@example.com', subject: 'Your order is on its way', order: 123_456 } as const

/** The work that the bench asks of a process. The first four return their duration in ms. */
export interface Works {
  /** Starts runs of three steps, and awaits their results. Each step adds 1 to the input. */
  workflows(count: number): Promise<number>
  /** Adds jobs while a worker completes as many. */
  jobs(count: number): Promise<number>
  /** Starts each run when the one before it has returned its result. */
  loneWorkflows(count: number): Promise<number>
  /** Adds each job when the one before it is completed. */
  loneJobs(count: number): Promise<number>
  /** @returns the time in ms until a run with that many steps, which is not in memory, has taken a signal */
  wake(steps: number): Promise<number>
  /** @returns the number of queries to PostgreSQL so far */
  queries(): Promise<number>
  /** Starts runs that a bug blocks. */
  block(count: number): Promise<void>
  /** Starts runs that sleep for a month. */
  sleep(count: number): Promise<void>
  /** Adds jobs without a worker. */
  fill(count: number): Promise<void>
  /** Waits until all replicas are there. */
  settle(nodes: number): Promise<void>
  /** @returns the CPU time of each second of that time, in ms, and the memory of the process */
  idle(forMs: number): Promise<{ readonly cpuMs: number; readonly rssBytes: number }>
}

/** Makes a child process do the work that its parent sends. A failure ends the process. */
export function serve(works: Partial<Works>): void {
  for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit(1))
  process.on('message', async ([kind, argument]: readonly [keyof Works, number]) => {
    process.send!((await works[kind]!(argument)) ?? 'done')
  })
  process.send!('ready')
}

/** Calls `one` with 0 to `count` - 1. @returns the duration in ms */
export async function inFlight(
  count: number,
  one: (i: number) => Promise<unknown>,
  most: number = IN_FLIGHT,
): Promise<number> {
  const startMs = performance.now()
  let next = 0
  const loop = async (): Promise<void> => {
    while (next < count) await one(next++)
  }
  await Promise.all(Array.from({ length: most }, loop))
  return performance.now() - startMs
}

/** The works of a function that starts one run. They check each result. */
export function workflowsOf(
  run: (id: string, input: number) => Promise<unknown>,
): Pick<Works, 'workflows' | 'loneWorkflows'> {
  let lastId = 0
  const one = async (input: number): Promise<void> => {
    const result = await run(`run-${++lastId}`, input)
    if (result !== input + 3) throw new Error(`a run with the input ${input} returned ${JSON.stringify(result)}`)
  }
  return { workflows: (count) => inFlight(count, one), loneWorkflows: (count) => inFlight(count, one, 1) }
}

/** A queue whose workers report each job that is completed. */
export interface Jobs {
  add(): Promise<unknown>
  /** Starts a worker. @returns a function that stops it */
  work(onCompleted: () => void): Promise<() => Promise<unknown>>
}

export function jobsOf({ add, work }: Jobs): Pick<Works, 'jobs' | 'loneJobs'> {
  return {
    async jobs(count) {
      const completed = countdown(count)
      const stop = await work(completed.add)
      const startMs = performance.now()
      await Promise.all([inFlight(count, add), completed.reached])
      const tookMs = performance.now() - startMs
      await stop()
      return tookMs
    },
    async loneJobs(count) {
      let completed = countdown(1)
      const stop = await work(() => completed.add())
      const one = async (): Promise<void> => {
        await Promise.all([add(), completed.reached])
        completed = countdown(1)
      }
      const tookMs = await inFlight(count, one, 1)
      await stop()
      return tookMs
    },
  }
}

/** A promise that resolves at a number of calls of `add`. */
export function countdown(count: number): { readonly add: () => void; readonly reached: Promise<void> } {
  let left = count
  const { promise: reached, resolve } = Promise.withResolvers<void>()
  return { add: () => void (--left === 0 && resolve()), reached }
}
