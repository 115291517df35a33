import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import { type MessagePort, type ResourceLimits, Worker, workerData } from 'node:worker_threads'

/** The data that a proxy passes to its new thread. */
export interface ThreadData {
  /** The URL of the module that defines the actor. */
  readonly module: string
  /** The id of the actor's protocol. */
  readonly id: string
  readonly port: MessagePort
  readonly progress: SharedArrayBuffer
}

/** The `workerData` of such a thread. `threaded` sets `serve` while the module loads. */
interface WorkerData {
  readonly troupe?: ThreadData & { serve?: () => Promise<void> }
}

/** Null unless this thread runs a threaded actor. */
export const ownThread: NonNullable<WorkerData['troupe']> | null = (workerData as WorkerData | null)?.troupe ?? null

/** The program of a thread. It is not a file, so that it needs no path in a bundle of Troupe. */
const PROGRAM = `
import { workerData } from 'node:worker_threads'
const { troupe, tsx } = workerData
if (tsx !== null) (await import(tsx)).register()
await import(troupe.module)
if (troupe.serve === undefined)
  throw new Error(\`\${troupe.module} does not call threaded(import.meta.url, ...) for "\${troupe.id}" at its top level\`)
await troupe.serve()
`

export function startWorker(data: ThreadData, resourceLimits: ResourceLimits = {}): Worker {
  return new Worker(new URL(`data:text/javascript,${encodeURIComponent(PROGRAM)}`), {
    workerData: { troupe: data, tsx: tsxFor(data.module) },
    transferList: [data.port],
    resourceLimits,
  })
}

/**
 * Before Node 22.14, tsx registers itself only in the main thread.
 *
 * @returns the URL of its API; null if the module does not need it, or if it is not installed
 */
function tsxFor(module: string): string | null {
  if (!/\.[cm]?tsx?$/.test(new URL(module).pathname)) return null
  const loader = process.execArgv
    .map((argument) => /file:.*\/tsx\/dist\/loader\.mjs$/.exec(argument)?.[0])
    .find(Boolean)
  if (loader === undefined && Reflect.get(process.features, 'typescript')) return null
  try {
    const manifest = createRequire(loader ?? module).resolve('tsx/package.json')
    return new URL('dist/esm/api/index.mjs', pathToFileURL(manifest)).href
  } catch {
    // Another loader may be in use. Otherwise the import fails with the reason.
    return null
  }
}
