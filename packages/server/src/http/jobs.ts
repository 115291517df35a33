/** Reads the jobs that a request adds to a queue: their payloads, options and keys. */
import { randomUUID } from 'node:crypto'
import { type AdmittedRequest, JOB_OPTIONS, type RequestedJob } from '@troupe/core/internal/network'
import { AUTOMATIC_PREFIX, type ExposedType } from '@troupe/data/internal'
import { fingerprintOf, malformed, payloadOf } from './input.ts'

const MAX_BATCH = 1_000
/** A batch appends a slash and an index to its key. */
const MAX_BATCH_KEY = 124

/** Its `id` is the key that the client knows. */
export interface Job extends RequestedJob {
  readonly options: { readonly group?: unknown }
}

export function jobOf(payload: unknown, query: URLSearchParams, key: string | undefined): Job {
  const options: Record<string, unknown> = {}
  for (const name of JOB_OPTIONS) {
    const [text, second] = query.getAll(name)
    if (second !== undefined) throw malformed(`the parameter "${name}" occurs twice; send it once`)
    if (text !== undefined) options[name] = name !== 'group' && /^-?\d+(\.\d+)?$/.test(text) ? Number(text) : text
  }
  return keyed(payload, options, key)
}

/** A job without a `key` of its own gets that of the request, with its index. */
export function batchOf(body: unknown, key: string | undefined): Job[] {
  const shape = `a batch is an array of at most ${MAX_BATCH} objects with "payload", and optionally key, ${JOB_OPTIONS.join(', ')}`
  if (!Array.isArray(body) || body.length > MAX_BATCH) throw malformed(shape)
  if (key !== undefined && key.length > MAX_BATCH_KEY)
    throw malformed(`the Idempotency-Key of a batch must have at most ${MAX_BATCH_KEY} characters`)
  const fingerprint = key && fingerprintOf(body)
  return body.map((item: unknown, index): Job => {
    if (typeof item !== 'object' || item === null || Object.getPrototypeOf(item) !== Object.prototype)
      throw malformed(`job ${index} is no object; ${shape}`)
    const { payload, key: own, ...options } = item as Record<string, unknown>
    const unknown = Object.keys(options).find((name) => !JOB_OPTIONS.includes(name))
    if (unknown !== undefined)
      throw malformed(`job ${index} has the field ${JSON.stringify(unknown.slice(0, 40))}; ${shape}`)
    if (own === undefined) return { ...keyed(payload, options, undefined), id: key && `${key}/${index}`, fingerprint }
    if (typeof own !== 'string' || own.length === 0 || own.length > 128)
      throw malformed(`the key of job ${index} must be a string of 1 to 128 characters`)
    return keyed(payload, options, own)
  })
}

function keyed(payload: unknown, given: Record<string, unknown>, id: string | undefined): Job {
  const options = given.at === undefined ? given : { ...given, at: timeOf(given.at) }
  return { payload, options, id, fingerprint: id && fingerprintOf([payload, options]) }
}

/** Any other value is left to the check of `add`. A time without an offset would depend on the server's zone. */
function timeOf(at: unknown): unknown {
  if (at instanceof Date) return at.getTime()
  const isTime = typeof at === 'string' && /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(at)
  return isTime ? Number(payloadOf(JSON.stringify({ $date: at }))) : at
}

/** Applies the rules to each job. @returns the jobs with the outputs of the schema. Rejects at the first refusal */
export async function checked(jobs: readonly Job[], type: ExposedType, request: AdmittedRequest): Promise<Job[]> {
  const all: Job[] = []
  for (const [index, job] of jobs.entries()) {
    const refused = Object.keys(job.options).find((name) => !type.isListed(`option:${name}`))
    if (refused !== undefined)
      throw malformed(`clients may not set "${refused}" of these jobs; list it in "options" of queueOf on the server`)
    const payload = await request.check(type.id, { key: '', name: 'add', payload: job.payload }).catch((error) => {
      if (jobs.length > 1 && error.code === 'INVALID_PAYLOAD') error.message = `job ${index}: ${error.message}`
      throw error
    })
    // A client names a job by its key to get the result.
    const id = job.id ?? (type.isListed('result') ? AUTOMATIC_PREFIX + randomUUID() : undefined)
    all.push({ ...job, payload, id, fingerprint: job.fingerprint ?? id })
  }
  return all
}
