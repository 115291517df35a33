import {
  MessageChannel,
  type MessagePort,
  type ResourceLimits,
  receiveMessageOnPort,
  Worker,
  workerData,
} from 'node:worker_threads'
import { toError } from '../host/errors.ts'
import type { AnyActor } from '../kernel/actor/context.ts'
import type { OpenTelemetryApi } from '../operations/open-telemetry.ts'
import type { Receiver, StartLink } from './link.ts'
import type { Moved } from './payloads.ts'
import { Server } from './server.ts'
import { loaderFor } from './typescript.ts'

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
  readonly troupe?: ThreadData & { serve?: () => void }
}

/** Null unless this thread runs a threaded actor. */
export const ownThread: NonNullable<WorkerData['troupe']> | null = (workerData as WorkerData | null)?.troupe ?? null

/** The program of a thread. */
const PROGRAM = `
import { workerData } from 'node:worker_threads'
const { troupe } = workerData
await import(troupe.module).catch((error) => {
  // Node names the importer, whose URL is this whole program.
  if (error?.code === 'ERR_MODULE_NOT_FOUND') error.message = error.message.replace(/ imported from data:.*/, '')
  // Type stripping rejects enums and JSX, and keeps the import of a type that lacks the word "type".
  const mayNeedCompiler = /TYPESCRIPT_SYNTAX|FILE_EXTENSION/.test(error?.code) || /not provide an export/.test(error?.message)
  if (mayNeedCompiler && /tsx?$/.test(troupe.module)) error.message += '; Node only strips types, so install tsx, and outside Vitest and Jest run with --import tsx'
  throw error
})
if (troupe.serve === undefined)
  throw new Error(\`\${troupe.module} does not call threaded(import.meta.url, ...) for "\${troupe.id}" at its top level\`)
troupe.serve()
`

/** Runs the thread's side in a worker thread, which imports `module`. */
export function workerLink(module: string, id: string, resourceLimits: ResourceLimits): StartLink {
  return (progress, listener) => {
    const { port1: port, port2 } = new MessageChannel()
    const troupe: ThreadData = { module, id, port: port2, progress }
    // A module that is not a file needs no path in a bundle of Troupe.
    const program = new URL(`data:text/javascript,${encodeURIComponent(loaderFor(module) + PROGRAM)}`)
    const worker = new Worker(program, {
      workerData: { troupe },
      transferList: [port2],
      resourceLimits,
    })
    let crash: Error | null = null
    worker.on('error', (error) => {
      crash = toError(error)
    })
    worker.on('exit', (status) => listener.exited(status, crash))
    listen(port, listener)
    port.unref()
    worker.unref()
    return {
      nowMs,
      post: (message, moved) => post(port, message, moved),
      poll: () => poll(port, listener),
      terminate() {
        port.close()
        void worker.terminate()
      },
    }
  }
}

/** Runs the actor in this worker thread. */
export function serve(definition: AnyActor, { port, progress }: ThreadData, api: OpenTelemetryApi | undefined): void {
  const server = new Server(definition, api, {
    progress,
    runtime: null,
    nowMs,
    post: (message, moved) => post(port, message, moved),
    exit: (status) => process.exit(status),
  })
  listen(port, server)
}

/** The types of Node ask for a mutable list, which it does not change. */
function post(port: MessagePort, message: unknown, moved: Moved | undefined): void {
  port.postMessage(message, moved as Moved[number][])
}

function listen<Message>(port: MessagePort, receiver: Receiver<Message>): void {
  port.on('message', (message) => receiver.received(message))
  port.on('messageerror', (error) => receiver.unreadable(toError(error)))
}

function poll<Message>(port: MessagePort, receiver: Receiver<Message>): boolean {
  let next: { message: Message } | undefined
  try {
    next = receiveMessageOnPort(port)
  } catch (error) {
    receiver.unreadable(toError(error))
    return true
  }
  if (next !== undefined) receiver.received(next.message)
  return next !== undefined
}

/** All threads of a process share this clock. */
function nowMs(): number {
  const [seconds, nanoseconds] = process.hrtime()
  return seconds * 1e3 + nanoseconds / 1e6
}
