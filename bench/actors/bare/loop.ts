/** Type of the payload of an actor's method. */
type Payload<A, K extends keyof A> = A[K] extends (payload: infer P) => void ? P : never
type Receiver = Record<string, (payload: unknown) => void>

/** Slots per message: actor, name and payload. */
const STRIDE = 3

/**
 * The fastest way to pass named messages in one JavaScript thread: one ring for all actors, and one loop that calls
 * `actor[name](payload)`. There are no mailboxes, no supervision, no fairness and no error handling.
 */
let slots: unknown[] = new Array<unknown>(1_024 * STRIDE).fill(undefined)
let head = 0
let tail = 0
let awake = false
const resolved = Promise.resolve()

export function tell<A, K extends keyof A & string>(actor: A, name: K, payload?: Payload<A, K>): void {
  const at = tail
  slots[at] = actor
  slots[at + 1] = name
  slots[at + 2] = payload
  const next = at + STRIDE
  tail = next === slots.length ? 0 : next
  if (tail === head) grow()
  if (!awake) wake()
}

function wake(): void {
  awake = true
  void resolved.then(drain)
}

function drain(): void {
  while (head !== tail) {
    const at = head
    const actor = slots[at] as Receiver
    const name = slots[at + 1] as string
    const payload = slots[at + 2]
    // Clears the slots, so that the ring keeps no ended actor alive.
    slots[at] = undefined
    slots[at + 1] = undefined
    slots[at + 2] = undefined
    const next = at + STRIDE
    head = next === slots.length ? 0 : next
    actor[name]!(payload)
  }
  awake = false
}

/** Doubles the ring when it is full, which is when `head` and `tail` are equal. */
function grow(): void {
  const old = slots
  slots = new Array<unknown>(old.length * 2).fill(undefined)
  for (let i = 0; i < old.length; i++) slots[i] = old[(head + i) % old.length]
  head = 0
  tail = old.length
}

/** Payload of a message that needs an answer. */
export interface Question<T, R> {
  readonly value: T
  readonly reply: (result: R) => void
}

type Asked<Q> = Q extends Question<infer T, infer R> ? readonly [value: T, answer: R] : never

export function ask<A, K extends keyof A & string, Q extends Asked<Payload<A, K>>>(
  actor: A,
  name: K,
  value: Q[0],
): Promise<Q[1]> {
  return new Promise((reply) => tell(actor, name, { value, reply } as Payload<A, K>))
}
