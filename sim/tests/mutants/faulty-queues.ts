import type { Exchange, NewJob } from '../../../packages/workflows/src/queue/messages.ts'
import { faultyHandlers } from './faulty-parts.ts'
import type { FaultyParts } from './planting.ts'

/** The positions of some fields in an `EntityRequest`. */
const NUMBER = 5
const NAME = 9
const PAYLOAD = 10

/** Changes the payloads of one message on their way to the entities. */
function faultyRequests<T>(name: string, change: (payload: T, request: unknown) => T): FaultyParts {
  return faultyHandlers(({ $request, $claims }) => {
    if ($request === undefined || $claims === undefined) return {}
    return {
      $request: (request) => {
        const fields = request as unknown[]
        return $request(
          fields[NAME] === name ? fields.with(PAYLOAD, change(fields[PAYLOAD] as T, fields[NUMBER])) : request,
        )
      },
    }
  })
}

/** Partitions save each new job with other fields. @param change also gets the number of the request */
export function changedJobs(change: (job: NewJob, request: unknown) => Partial<NewJob>): FaultyParts {
  return faultyRequests<readonly NewJob[]>('add', (jobs, request) =>
    jobs.map((job) => ({ ...job, ...change(job, request) })),
  )
}

/** Partitions take a failed attempt for a completed one. */
export const swallowedFailures: FaultyParts = faultyRequests<Exchange>('exchange', (exchange) => ({
  ...exchange,
  outcomes: exchange.outcomes.map((outcome) => (outcome[1] === 'failed' ? [outcome[0], 'completed'] : outcome)),
}))

/** Partitions drop the result of a handler. */
export const droppedResults: FaultyParts = faultyRequests<Exchange>('exchange', (exchange) => ({
  ...exchange,
  outcomes: exchange.outcomes.map((outcome) => (outcome[1] === 'completed' ? [outcome[0], 'completed'] : outcome)),
}))

/** Partitions end a pause with `forMs` immediately. */
export const shortPauses: FaultyParts = faultyRequests<number>('pauseFor', () => 0)

/** Partitions end a lease before its worker renews it, which it does every tenth of `leaseMs`. */
export const shortLeases: FaultyParts = faultyRequests<Exchange>('exchange', (exchange) => ({
  ...exchange,
  leaseMs: exchange.leaseMs / 40,
}))
