import { dispatch, query, type Ref, spawn, start, stop } from 'nact'
import type { Runtime } from '../runtime.ts'
import { idleOf } from './idle.ts'
import { ASK_TIMEOUT_MS, type Behaviour, type Kit } from './kit.ts'
import { workloadsOf } from './workloads.ts'

/** A message, or a question with the actor that gets the answer. */
interface Envelope {
  readonly message: unknown
  readonly from: Ref<number> | null
}

const system = start()
let names = 0

/** nact, which needs a setImmediate and an awaited handler per message. An actor handles one at a time. */
const kit: Kit<Ref<Envelope>> = {
  spawn(behaviour, started) {
    const actor = behaviour as Behaviour<unknown>
    const handle = (_state: undefined, { message, from }: Envelope): unknown => {
      if (from === null) return actor.receive(message)
      return dispatch(from, actor.answer!(message as number))
    }
    // Explicit names, because its random default names collide among tens of thousands.
    started(spawn(system, handle, `actor-${names++}`) as Ref<Envelope>)
  },
  tell(ref, message) {
    dispatch(ref, { message, from: null })
  },
  ask(ref, value) {
    return query(ref, (from: Ref<number>): Envelope => ({ message: value, from }), ASK_TIMEOUT_MS)
  },
  stop(ref) {
    stop(ref)
  },
}

export const runtime: Runtime = { workloads: workloadsOf(kit), idle: idleOf(kit) }
