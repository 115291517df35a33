/** Overloads entities, and checks that a refused ask has had no effect, and that the others keep their order (law 20). */
import { AskError } from '@troupe/core'
import { isOverloaded } from '@troupe/core/internal/kernel'
import type { SimulatedNode, World } from '@troupe/testkit'

const HANDLER_MS = 30
const GAP_MS = 10
const ASKS = 200
const TIMEOUT_MS = 500

export interface Ticket {
  readonly sender: string
  readonly number: number
  /** Whether its handler holds the thread. Otherwise it awaits. */
  readonly computes: boolean
}

export interface Rushed {
  rush: (ticket: Ticket) => void
}

/** The part of an entity's state that `handle` keeps: the latest number of each sender. */
export interface RushState {
  rushed?: Record<string, number>
}

type Ask = (ticket: Ticket, options: { readonly timeoutMs: number; readonly id?: string }) => Promise<unknown>

/** The record of a run's rushes, kept outside of its machines. */
export class Rush {
  readonly #handled = new Set<number>()
  readonly #refused = new Set<number>()
  #world: World | null = null
  #lastNumber = 0

  /** Sends three times what one entity, or one thread, can handle. It ends early with the process of `node`. */
  async run(world: World, node: SimulatedNode, computes: boolean, ask: Ask): Promise<void> {
    this.#world = world
    const sender = `${node.name}/${node.incarnation}`
    for (let i = 0; i < ASKS && world.nodes.get(node.name) === node; i++) {
      const number = ++this.#lastNumber
      const options = { timeoutMs: TIMEOUT_MS, ...(i % 5 === 0 && { id: `rush ${number}` }) }
      ask({ sender, number, computes }, options).catch((error) => {
        if (!(error instanceof AskError) || error.outcome !== 'not-sent') return
        if (isOverloaded(error.cause)) node.note('refused', String(number))
        this.#refused.add(number)
        this.#checkEffect(number)
      })
      await world.sleep(GAP_MS)
    }
  }

  /** The handler of `rush`. Its start counts as an effect, even if its turn is never committed. */
  handle(node: SimulatedNode, state: RushState, { sender, number, computes }: Ticket): void | Promise<void> {
    this.#handled.add(number)
    this.#checkEffect(number)
    const last = state.rushed?.[sender] ?? 0
    if (last >= number) this.#violate('an overload keeps the order', `ask ${number} of ${sender} ran after ask ${last}`)
    state.rushed = { ...state.rushed, [sender]: number }
    if (computes) return node.compute(HANDLER_MS)
    return new Promise((resolve) => node.system.after(HANDLER_MS, resolve))
  }

  #checkEffect(number: number): void {
    if (this.#handled.has(number) && this.#refused.has(number))
      this.#violate('a refused ask has had no effect', `ask ${number} ended as not-sent, and its handler ran`)
  }

  #violate(name: string, message: string): void {
    this.#world!.violations.push({ kind: 'safety', name, message, atMs: this.#world!.nowMs })
  }
}

export const rushOf = (): Rush => new Rush()
