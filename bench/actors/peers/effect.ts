import { Effect, Fiber, Queue } from 'effect'
import type { Runtime } from '../runtime.ts'
import { idleOf } from './idle.ts'
import { type Behaviour, type Kit, withDeadline } from './kit.ts'
import { workloadsOf } from './workloads.ts'

class Question {
  readonly value: number
  readonly answer: (value: number) => void

  constructor(value: number, answer: (value: number) => void) {
    this.value = value
    this.answer = answer
  }
}

interface Process {
  readonly queue: Queue.Queue<unknown>
  readonly fiber: Fiber.Fiber<never>
}

/** Effect with an unbounded queue, and a fiber that takes messages and waits for each handler. */
const kit: Kit<Process> = {
  spawn(behaviour, started) {
    const actor = behaviour as Behaviour<unknown>
    const queue = Effect.runSync(Queue.unbounded<unknown>())
    const handle = (message: unknown): Effect.Effect<unknown> => {
      if (message instanceof Question) {
        message.answer(actor.answer!(message.value))
        return Effect.void
      }
      const pending = actor.receive(message)
      return pending instanceof Promise ? Effect.promise(() => pending) : Effect.void
    }
    // `disableYield`: without the default pause after each message.
    const loop = Effect.forever(Effect.flatMap(Queue.take(queue), handle), { disableYield: true })
    started({ queue, fiber: Effect.runFork(loop) })
  },
  tell({ queue }, message) {
    Queue.offerUnsafe(queue, message)
  },
  ask({ queue }, value) {
    return withDeadline((answer) => Queue.offerUnsafe(queue, new Question(value, answer)))
  },
  stop({ fiber }) {
    Effect.runFork(Fiber.interrupt(fiber))
  },
}

export const runtime: Runtime = { workloads: workloadsOf(kit), idle: idleOf(kit) }
