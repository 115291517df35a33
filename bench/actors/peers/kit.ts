/** Behaviour of an actor in a peer: a function for messages, and one for questions. */
export interface Behaviour<M> {
  /** The peer awaits a promise if it supports that. */
  receive(message: M): unknown
  /** Returns the answer to a question. */
  answer?(value: number): number
}

/**
 * The common operations of all actor frameworks. The workloads are written once with it. It adds one call per message,
 * which is negligible even beside the fastest peer.
 */
export interface Kit<R = unknown> {
  /** Starts an actor and passes it to `started`, synchronously if the framework can. */
  spawn(behaviour: Behaviour<never>, started: (ref: R) => void): void
  tell(ref: R, message: unknown): void
  ask(ref: R, value: number): Promise<number>
  /** Called by the actor itself, from `receive`. */
  stop(ref: R): void
}

export const ASK_TIMEOUT_MS = 30_000

/** Gives a deadline to the ask of a peer that has none, because each ask of Troupe has one. */
export function withDeadline(send: (answer: (value: number) => void) => void): Promise<number> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('the ask has timed out')), ASK_TIMEOUT_MS)
    send((value) => {
      clearTimeout(timer)
      resolve(value)
    })
  })
}

export async function spawn<R>(kit: Kit<R>, behaviour: Behaviour<never>): Promise<R> {
  return await new Promise<R>((resolve) => kit.spawn(behaviour, resolve))
}

/** Starts actors one after the other, in order. This is not measured. */
export async function spawnAll<R, B extends Behaviour<never>>(kit: Kit<R>, behaviours: readonly B[]): Promise<R[]> {
  const refs: R[] = []
  for (const behaviour of behaviours) refs.push(await spawn(kit, behaviour))
  return refs
}
