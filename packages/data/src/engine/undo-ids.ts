/*
 * The undo of a workflow's step gets the `id` of that step, to find its effect. As an idempotency key, that id would make the undo a
 * duplicate of the step. So each request of the undo that has this id gets a suffix.
 */
import { ContextValue } from '@troupe/core/internal/kernel'

const undone = /* @__PURE__ */ new ContextValue<string>()

export function undoing<T>(stepId: string, undo: () => T): T {
  return undone.run(stepId, undo)
}

/** The idempotency key for a request of the running code. */
export function keyFor<Id extends string | undefined>(id: Id): Id {
  return id !== undefined && id === undone.value ? (`${id}/undo` as Id) : id
}
