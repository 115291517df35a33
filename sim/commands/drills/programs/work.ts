import { type ActorSystem, protocol } from '@troupe/core'
import { type Entities, entities, entity } from '@troupe/data'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import { type Queue, queue, type Workflows, workflow, workflows } from '@troupe/workflows'
import { type AnyEvent, countMissing, DATA, range, sleep, untilFailover } from '../program.ts'
import { joinWithDisk, joinWithEngine } from './entities.ts'

const STEP_MS = 45_000
const JOB_STOP_TIMEOUT_MS = 25_000
const PREVIEW_MS = 100

type Project = { preview: () => void }
type Export = { run: (clip: Uint8Array | null) => void }

interface App {
  readonly node: SimulatedNode
  readonly projects: Entities<Project>
  readonly exports: Workflows<Export>
  readonly encodings: Queue<string>
}

export function workOnDisks(event: AnyEvent): DrillOptions<App> {
  return work(event, DATA.valueBytes, joinWithDisk)
}

/** Its data stay in the database, so they are small. */
export function workOnEngine(event: AnyEvent): DrillOptions<App> {
  return work(event, 1, joinWithEngine)
}

/** A workflow and a queue whose work waits 45 s for another service, beside an entity type that takes the CPU time. */
function work(
  event: AnyEvent,
  clipBytes: number,
  join: (node: SimulatedNode) => Promise<ActorSystem>,
): DrillOptions<App> {
  // In each cycle of requests, one starts a run and one adds a job.
  const cycle = event === 'overload' ? 200 : 20
  const done = new Set<string>()
  return {
    async start(node, meter) {
      const system = await join(node)
      const project = entity(protocol<Project>('project'), () => ({ preview: () => node.compute(PREVIEW_MS) }))
      const exportFilm = workflow(protocol<Export>('export'), async (ctx, clip) => {
        if (clip !== null) return
        await ctx.step('render', ({ signal }) => meter.step(ctx.key, STEP_MS, { signal }))
        await ctx.step('notify', () => void done.add(ctx.key))
      })
      const encodings = queue<string>(system, 'encodings')
      encodings.work(
        async (id, { signal }) => {
          await meter.step(id, STEP_MS, { signal, stopTimeoutMs: JOB_STOP_TIMEOUT_MS })
          if (!signal.aborted) done.add(id)
        },
        { concurrency: 50 },
      )
      return { node, projects: entities(system, project), exports: workflows(system, exportFilm), encodings }
    },
    // Finished runs are kept for a week, with their inputs.
    async prepare({ exports }) {
      for (const i of range(DATA.values)) await exports.run(`finished-${i}`, new Uint8Array(clipBytes))
    },
    request({ projects, exports, encodings }, index) {
      if (index % cycle === 0) return exports.start(`work-${index}`, null)
      if (index % cycle === 1) return encodings.add(`work-${index}`)
      return projects.get(`project-${index % DATA.values}`).ask('preview')
    },
    async countLost({ node, exports }, answered, inBatch) {
      const lostRuns = await countMissing(
        range(DATA.values),
        async (i) => (await exports.get(`finished-${i}`).status()) !== null,
      )
      const accepted = [
        ...answered.filter((index) => index % cycle < 2).map((index) => `work-${index}`),
        ...inBatch.map((index) => `batch-${index}`),
      ]
      const unfinished = (): number => accepted.filter((id) => !done.has(id)).length
      for (let waitedMs = 0; waitedMs < 4 * STEP_MS && unfinished() > 0; waitedMs += 1_000) await sleep(node, 1_000)
      return lostRuns + unfinished()
    },
    perSecond: 2,
    capacity: ((3 * 1_000) / PREVIEW_MS) * (cycle / (cycle - 2)),
    bytesPerSecond: DATA.bytesPerSecond,
    batch: { size: 200, inFlight: 20, request: ({ exports }, index) => exports.start(`batch-${index}`, null) },
    mayFail: untilFailover,
  }
}
