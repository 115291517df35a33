import { NotReadyError, SystemStoppedError } from '../host/errors.ts'
import { checkOptions, is } from '../host/options.ts'
import type { LocalSystem } from './local-system.ts'

/** Options of {@link ActorSystem.ready}. */
export interface ReadyOptions {
  /** How many nodes must be connected, this one included. Default 1. */
  readonly members?: number
  /** How long to wait, in ms. Default 90,000: nodes that start together may take a while. */
  readonly timeoutMs?: number
}

const CHECKS = { members: is.integer(1), timeoutMs: is.number(0, Number.POSITIVE_INFINITY) } as const
const DEFAULT_MS = 90_000

/** {@link ActorSystem.ready}. */
export function ready(system: LocalSystem, options: ReadyOptions = {}): Promise<void> {
  checkOptions('system.ready', options, CHECKS)
  const { members = 1, timeoutMs = DEFAULT_MS } = options
  return new Promise((resolve, reject) => {
    if (nodesOf(system).length >= members) return resolve()
    const end = (): void => {
      deadline.cancel()
      unlisten()
      forget()
    }
    const deadline = system.timers.after(timeoutMs, () => {
      end()
      reject(new NotReadyError(members, timeoutMs, nodesOf(system)))
    })
    const unlisten = system.events.subscribe((event) => {
      if (!('member' in event) && event.type !== 'peer-up') return
      if (nodesOf(system).length < members) return
      end()
      resolve()
    })
    const forget = system.onStop('before-stop', 'ready', () => {
      end()
      // This node may be leaving by now.
      const there = nodesOf(system, ['up', 'leaving']).join(', ') || 'none'
      reject(new SystemStoppedError(system.name, `wait for ${members} nodes; current nodes: ${there}`))
    })
  })
}

/** The names of the members that are up; without membership, of this node and of those it is connected to. */
function nodesOf({ name, members, peers }: LocalSystem, states: readonly string[] = ['up']): readonly string[] {
  if (members.length > 0)
    return members.filter(({ state, reachable }) => states.includes(state) && reachable).map(({ name }) => name)
  return [name, ...peers.filter(({ role }) => role !== 'client').map(({ name }) => name)]
}
