import { type Link, SeededRandom, TroupeError } from '@troupe/core'
import { sealed } from '@troupe/core/testing/internal'
import type { NemesisAction } from '../nemesis/nemesis.ts'
import type { Scenario } from '../simulation/scenario.ts'
import type { SimulatedNode } from '../simulation/simulated-node.ts'
import type { World } from '../simulation/world.ts'
import { Frames } from './frames.ts'

/** Name of the machine that sends malformed frames. It is not a node of the cluster. */
const FUZZER = 'fuzzer'
/** Mean time between two frames, in ms. */
const GAP_MS = 5

/**
 * Returns a scenario with malformed traffic instead of its faults. The traffic must not break an invariant, and no
 * actor may stop or lose its state in a restart. With `messages` it also sends the messages of these names, with any payload: name those that untrusted programs
 * may send. The fuzzer reaches only actors that are registered, or whose refs were sent to another node.
 *
 * ```ts
 * assertNoViolations(await explore(fuzzed(shop, { messages: ['take'] })))
 * ```
 */
export function fuzzed(scenario: Scenario, { messages }: { readonly messages?: readonly string[] } = {}): Scenario {
  return {
    ...scenario,
    name: `${scenario.name}-fuzz`,
    faults: { kinds: ['fuzz'], meanGapMs: 1_000, ...(messages !== undefined && { messages }) },
    async start(node) {
      await scenario.start(node)
      failWithActors(node)
    },
  }
}

/** Ends the run if a failure stops or restarts an actor, except for a `TroupeError`, which faults of the cluster can cause. */
function failWithActors(node: SimulatedNode): void {
  if (node.work === null) return
  node.system.events.subscribe((event) => {
    if (event.type !== 'actor-failed' || event.directive === 'resume' || event.error instanceof TroupeError) return
    node.runtime.scheduler.after(0, () => {
      throw event.error
    })
  })
}

/**
 * Dials a node from outside of its cluster, and redials it when it closes the connection, until all frames are sent.
 */
export function sendMalformed(world: World, { node, ...about }: Extract<NemesisAction, { readonly op: 'fuzz' }>): void {
  if (!world.has(FUZZER)) world.add(FUZZER, ({ transport, runtime }) => transport.listen(() => {}, runtime), true)
  void world.boot(FUZZER).then((fuzzer) => send(fuzzer, `sim://${node}`, about))
}

async function send(
  { transport, runtime }: SimulatedNode,
  address: string,
  { seed, frames, messages }: { readonly seed: number; readonly frames: number; readonly messages?: readonly string[] },
): Promise<void> {
  const random = new SeededRandom(seed)
  const made = new Frames(random.stream('frames'), messages)
  const pause = (): Promise<void> =>
    new Promise((resolve) => void runtime.scheduler.after(random.below(2 * GAP_MS), resolve))
  let sent = 0
  while (sent < frames) {
    const link = await transport.dial(address, new AbortController().signal).catch(() => null)
    // The node is down.
    if (link === null) return
    const connection = opened(link)
    // One connection in four sends no hello first.
    if (random.below(4) > 0) link.send(sealed(hello(`${FUZZER}-${seed}-${sent}`)))
    for (; sent < frames && connection.isOpen; sent++) {
      link.send(made.next())
      await pause()
    }
    link.close('normal', 'all is sent')
  }
}

function opened(link: Link): { readonly isOpen: boolean } {
  const connection = { isOpen: true }
  const close = (): void => {
    connection.isOpen = false
  }
  link.open({ frame: () => {}, drain: () => {}, close })
  return connection
}

function hello(uid: string): object {
  return { troupe: 'hello', min: 1, max: 1, cluster: 'default', name: FUZZER, uid, address: '', epoch: 0 }
}
