import { setTimeout as sleep } from 'node:timers/promises'

/** Makes request number `n`. */
export type Request = (n: number) => Promise<unknown>

export type Latencies = Readonly<Record<'p50Ms' | 'p99Ms' | 'p999Ms', number>>

/** Keeps a number of requests in flight. */
export async function closedLoop(
  request: Request,
  inFlight: number,
  forMs: number,
): Promise<{ readonly count: number; readonly perSecond: number }> {
  const startMs = performance.now()
  let count = 0
  const client = async (): Promise<void> => {
    while (performance.now() < startMs + forMs) await request(count++)
  }
  await Promise.all(Array.from({ length: inFlight }, client))
  return { count, perSecond: (1_000 * count) / (performance.now() - startMs) }
}

/** Starts requests at a fixed rate. A latency counts from the time at which its request was due, so a pause delays all of them. */
export async function openLoop(request: Request, perSecond: number, forMs: number): Promise<Latencies> {
  const allMs = new Float64Array(Math.ceil((perSecond * forMs) / 1_000))
  const startMs = performance.now()
  const dueMsOf = (n: number): number => startMs + (1_000 * n) / perSecond
  let answered = 0
  const send = async (n: number): Promise<void> => {
    await request(n)
    allMs[n] = performance.now() - dueMsOf(n)
    answered++
  }
  for (let sent = 0; answered < allMs.length; await sleep(1))
    while (sent < allMs.length && dueMsOf(sent) <= performance.now()) void send(sent++)
  allMs.sort()
  const at = (share: number): number => allMs[Math.floor(share * allMs.length)]!
  return { p50Ms: at(0.5), p99Ms: at(0.99), p999Ms: at(0.999) }
}
