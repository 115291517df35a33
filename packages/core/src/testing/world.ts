import test, { type ExecutionContext } from 'ava'
import { createSystem as createClient } from '../browser/create-system.ts'
import { createSystem as createNode } from '../create-system.ts'
import { type ManualRuntime, manualRuntime } from '../host/manual.ts'
import { actor } from '../kernel/actor/actor.ts'
import { protocol } from '../kernel/actor/protocol.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import type { Terminated } from '../kernel/actor/watcher.ts'
import { AskError } from '../kernel/ask/ask.ts'
import type { ActorSystem } from '../system/actor-system.ts'
import type { SystemEvent } from '../system/events.ts'
import type { CreateSystemOptions } from '../system-options.ts'

/** A system for tests of this package. */
interface World {
  readonly runtime: ManualRuntime
  readonly system: ActorSystem
  /** All events so far. */
  readonly events: SystemEvent[]
  /** All log lines so far: `level message: error`. */
  readonly lines: string[]
}

/** Whether {@link createSystem} makes pages. */
let page = false

export const isPage = (): boolean => page

/** Holds for the whole thread. See on-pages.ts. */
export function usePages(): void {
  page = true
}

/** Makes a node, or a page if the tests run on pages. */
export const createSystem: typeof createNode = (options) =>
  page ? (createClient as unknown as typeof createNode)(options) : createNode(options)

/** A test of a feature that pages lack. */
export function nodeTest(title: string, run: (t: ExecutionContext) => void | Promise<void>): void {
  if (!page) test(title, run)
}

/** Starts a system on virtual time. */
export async function world(options: Partial<CreateSystemOptions> = {}): Promise<World> {
  const runtime = manualRuntime()
  const lines: string[] = []
  const system = await createSystem({
    name: 'a',
    runtime,
    log: (level, _path, message, data) =>
      lines.push(`${level} ${message}: ${data instanceof Error ? data.message : ''}`),
    ...options,
  })
  const events: SystemEvent[] = []
  system.events.subscribe((event) => events.push(event))
  return { runtime, system, events, lines }
}

/** Resolves after `ms` of the runtime's time, for slow handlers. */
export function timePasses(runtime: ManualRuntime, ms: number): Promise<void> {
  return new Promise((resolve) => void runtime.scheduler.after(ms, resolve))
}

/** Resolves with the error of a failed ask. */
export async function refusal(t: ExecutionContext, ask: Promise<unknown>): Promise<AskError> {
  return t.throwsAsync(ask, { instanceOf: AskError })
}

interface Watching {
  watch: (ref: AnyRef) => void
  gone: (notice: Terminated) => void
}

/** Starts an actor that watches refs, and logs `path reason` for each notice. */
export function watchEnds(system: ActorSystem): { log: string[]; watch: (ref: AnyRef) => Promise<void> } {
  const log: string[] = []
  const ref = system.spawn(
    actor(protocol<Watching>('watching'), (context) => ({
      watch: (target) => context.watch(target, 'gone'),
      gone: (notice) => void log.push(`${notice.ref.path} ${notice.reason}`),
    })),
  )
  return { log, watch: (target) => ref.ask('watch', target) }
}
