// The context of a request is its `Scope` and its trace. Work that is queued outside of a mailbox has to take both along.
import { runIsolated } from '../../host/isolation.ts'
import { currentScope, runInScope } from '../../host/scope.ts'
import { Cell } from '../cell/cell.ts'
import { LocalRef } from '../cell/local-ref.ts'
import type { AnyRef } from './ref.ts'

/** Calls a task in the context of one request. Add `runAsHandler` if the task calls the user's code, which may use `enterWith`. */
export type RequestContext = (task: () => void) => void

/** Call it when an actor accepts work that it may start later, such as at the end of another request. */
export function captureContext({ self }: { readonly self: AnyRef }): RequestContext {
  const scope = currentScope()
  const tracing = self instanceof LocalRef && self.target instanceof Cell ? self.target.host.tracing : null
  if (tracing === null) return scope === undefined ? withoutScope : (task) => runInScope(scope, task)
  // A tracer binds one task, and a request may be sent several times.
  const tasks: (() => void)[] = []
  const inTrace = tracing.bound(() => runInScope(scope, tasks.pop()!))
  return (task) => {
    tasks.push(task)
    inTrace()
  }
}

function withoutScope(task: () => void): void {
  runInScope(undefined, task)
}

/** Calls the user's code in the asynchronous context in which the handlers of this actor start. */
export function runAsHandler({ self }: { readonly self: AnyRef }, task: () => void): void {
  if (self instanceof LocalRef && self.target instanceof Cell) self.target.dispatcher.taskContext.run(task)
  else runIsolated(task)
}

/** For a message that serves many requests, although one of them causes it. That one may still wait for it, so the `Scope` stays. */
export function runUntraced<T>(task: () => T): T {
  const scope = currentScope()
  return runIsolated(scope === undefined ? task : () => runInScope(scope, task))
}
