import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterView } from '@troupe/console'
import { ConsoleClient, type NodeOptions, nodeNamed } from '../console-client.ts'
import { CALLED_WRONGLY, CommandError, DONE, FAILED, plain, type Terminal, UNREACHABLE } from '../terminal.ts'
import { pathOf } from './actors.ts'

export interface ActionOptions extends NodeOptions {
  readonly json?: boolean
  /** Name of the node. */
  readonly node?: string
  /** In seconds. */
  readonly timeout?: string
  readonly replicas?: boolean
  readonly force?: boolean
}

/** A message as it is typed. */
export interface TypedMessage {
  /** A path, or the name of an actor at the top. */
  readonly actor: string
  readonly message: string
  readonly json: string | undefined
}

/** `troupe ask ACTOR MESSAGE [JSON]`: prints the answer as JSON. */
export async function ask(typed: TypedMessage, options: ActionOptions, terminal: Terminal): Promise<number> {
  const { answer } = (await send('/ask', typed, options, terminal)) as { readonly answer: unknown }
  terminal.out(JSON.stringify(answer, null, options.json ? undefined : 2))
  return DONE
}

/** `troupe tell ACTOR MESSAGE [JSON]`. */
export async function tell(typed: TypedMessage, options: ActionOptions, terminal: Terminal): Promise<number> {
  const result = (await send('/tell', typed, options, terminal)) as { readonly isQueued: boolean }
  if (options.json) terminal.out(JSON.stringify(result))
  if (result.isQueued) return DONE
  throw new CommandError('The mailbox of the actor is full. Try again later.')
}

async function send(
  path: string,
  { actor, message, json }: TypedMessage,
  { node, timeout, ...options }: ActionOptions,
  terminal: Terminal,
): Promise<unknown> {
  const timeoutMs = timeoutMsOf(timeout ?? '5')
  const payload = payloadOf(json)
  const client = new ConsoleClient(options, terminal)
  return client.post(path, {
    path: pathOf(actor),
    message,
    payload,
    timeoutMs,
    ...(node !== undefined && { node: nodeNamed(await client.cluster(), node).uid }),
  })
}

/** @param timeout the option, in seconds */
export function timeoutMsOf(timeout: string): number {
  const seconds = Number(timeout)
  if (seconds > 0 && seconds <= 600) return Math.ceil(seconds * 1_000)
  throw new CommandError(`--timeout is a number of seconds up to 600, not ${timeout}`, CALLED_WRONGLY)
}

function payloadOf(json: string | undefined): unknown {
  if (json === undefined) return undefined
  try {
    return JSON.parse(json)
  } catch {
    throw new CommandError(`${json} is no JSON. A text needs its quotes: '"tea"'.`, CALLED_WRONGLY)
  }
}

const LOOK_MS = 200
/** A stop has time limits of its own, which are shorter. */
const MOST_LOOKS = 600

/** `troupe drain [NODE]`: ends when the node is gone. */
export async function drain(name: string | undefined, options: ActionOptions, terminal: Terminal): Promise<number> {
  if (options.replicas) return moveReplicas('/drain', name, options, terminal)
  const client = new ConsoleClient(options, terminal)
  const view = await client.cluster()
  const { uid, name: node } =
    name === undefined ? view.nodes.find((each) => each.uid === view.self)! : nodeNamed(view, name)
  await client.post('/stop', { node: uid })
  for (let look = 0; look < MOST_LOOKS; look++) {
    await sleep(LOOK_MS)
    if (!(await isThere(client, uid))) {
      terminal.out(options.json ? JSON.stringify({ node, isStopped: true }) : `${plain(node)} has stopped.`)
      return DONE
    }
  }
  terminal.err(`${plain(node)} is still stopping. "troupe status" shows when it is gone.`)
  return FAILED
}

/** `troupe drain --replicas [NODE]` and `troupe undrain [NODE]`: for all keyspaces and entity types. */
export async function moveReplicas(
  path: '/drain' | '/undrain',
  name: string | undefined,
  options: ActionOptions,
  terminal: Terminal,
): Promise<number> {
  const { node } = (await new ConsoleClient(options, terminal).post(path, { node: name })) as { readonly node: string }
  const isDraining = path === '/drain'
  const what = isDraining ? 'gives its replicas to other nodes' : 'gets its share of the replicas again'
  terminal.out(
    options.json ? JSON.stringify({ node, isDraining }) : `${plain(node)} ${what}. "troupe status" shows the progress.`,
  )
  return DONE
}

/** `troupe remove NODE`: ends when the node has no replica. */
export async function remove(node: string, options: ActionOptions, terminal: Terminal): Promise<number> {
  const wish = { node, force: options.force === true, timeoutMs: timeoutMsOf(options.timeout ?? '600') }
  await text(await new ConsoleClient(options, terminal).download('/remove', wish))
  terminal.out(
    options.json
      ? JSON.stringify({ node, isRemoved: true })
      : `${plain(node)} has no replicas. Stop it if it still runs.`,
  )
  return DONE
}

async function isThere(client: ConsoleClient, uid: string): Promise<boolean> {
  let view: ClusterView
  try {
    view = await client.cluster()
  } catch (error) {
    // The asked node itself has gone.
    if (error instanceof CommandError && error.status === UNREACHABLE) return false
    throw error
  }
  const members = view.nodes.find((node) => node.uid === view.self)?.members ?? []
  const isMember = members.some((member) => member.uid === uid && member.state !== 'down' && member.state !== 'removed')
  return isMember || view.nodes.some((node) => node.uid === uid)
}
