import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterView } from '@troupe/console/internal'
import { counted, keyspacesOf, replicaGroupsOf } from '@troupe/console/internal'
import type { CompactionReport, DeletionReport } from '@troupe/data'
import type { KeyspaceView, ReplicaGroupStatus } from '@troupe/data/internal'
import { ConsoleClient, type NodeOptions, nodeNamed, SilenceError } from '../console-client.ts'
import { CALLED_WRONGLY, CommandError, DONE, FAILED, plain, type Terminal, UNREACHABLE } from '../terminal.ts'
import { pathOf } from './actors.ts'

export interface ActionOptions extends NodeOptions {
  readonly json?: boolean
  /** Name or uid of the node. */
  readonly node?: string
  /** In seconds. */
  readonly timeout?: string
  /** Makes a request to an entity safe to repeat. */
  readonly id?: string
  readonly replicas?: boolean
  readonly force?: boolean
}

/** A message as given on the command line. */
export interface TypedMessage {
  /** A path, or the name of a top-level actor. */
  readonly actor: string
  readonly message: string
  readonly json: string | undefined
}

/** `troupe ask ACTOR MESSAGE [JSON]`: prints the reply as JSON. */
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
  throw new CommandError("The actor's mailbox is full. Try again later.")
}

async function send(
  path: string,
  { actor, message, json }: TypedMessage,
  { node, timeout, id, ...options }: ActionOptions,
  terminal: Terminal,
): Promise<unknown> {
  const timeoutMs = timeoutMsOf(timeout ?? '5')
  const payload = payloadOf(json)
  const client = new ConsoleClient(options, terminal, timeoutMs)
  if (id !== undefined) await checkId(client, actor)
  const uid = node === undefined ? undefined : nodeNamed(await client.cluster(), node).uid
  try {
    return await client.post(path, { path: pathOf(actor), message, payload, timeoutMs, id, node: uid })
  } catch (error) {
    if (!(error instanceof CommandError)) throw error
    if (error.message.startsWith('There is no actor /entities/')) checkEntityType(await client.cluster(), uid, actor)
    // The error quotes the key of an entity, which may contain a line feed.
    throw options.json ? error : new CommandError(error.message.replaceAll('\n', '\\u000a'), error.status)
  }
}

/** @param uid of the node; by default that of the console */
function checkEntityType({ nodes, self }: ClusterView, uid: string | undefined, path: string): void {
  const type = path.split('/')[2]
  const parts = nodes.find((node) => node.uid === (uid ?? self))?.parts ?? []
  const types = parts.filter(({ kind }) => kind === 'entities').map(({ name }) => name)
  if (types.some((name) => name === type)) return
  const known =
    types.length === 0 ? 'This node has no entity types.' : `Available entity types: ${plain(types.join(', '))}`
  throw new CommandError(`There is no entity type ${JSON.stringify(type)} on this node. ${known}`)
}

/** Older consoles ignore an id, so a repeated request would run twice. */
async function checkId(client: ConsoleClient, actor: string): Promise<void> {
  if (!actor.startsWith('/entities/'))
    throw new CommandError('--id applies only to entities, such as /entities/cart/ada.', CALLED_WRONGLY)
  const { nodes, self } = await client.cluster()
  // Reports have had an uptime since consoles pass on ids.
  if (!nodes.some((node) => node.uid === self && 'uptimeMs' in node))
    throw new CommandError('The version of Troupe on this node does not support --id. Update the node.')
}

/** @param timeout the option, in seconds */
export function timeoutMsOf(timeout: string): number {
  const seconds = Number(timeout)
  if (seconds > 0 && seconds <= 600) return Math.ceil(seconds * 1_000)
  throw new CommandError(`--timeout must be a number of seconds above 0 and up to 600, not ${timeout}`, CALLED_WRONGLY)
}

export function payloadOf(json: string | undefined): unknown {
  if (json === undefined) return undefined
  // Node decodes arguments as UTF-8, and puts this character in place of anything else.
  if (json.includes('\uFFFD'))
    throw new CommandError('The payload is not valid UTF-8. Convert it, or use \\uXXXX escapes.', CALLED_WRONGLY)
  try {
    // `trim` removes the byte-order mark of an argument that comes from a file.
    return JSON.parse(json.trim(), (_name, value: unknown, context?: { source?: string }) =>
      typeof value === 'number' ? exactNumber(context!.source!) : value,
    )
  } catch (error) {
    if (error instanceof CommandError) throw error
    const hint = `A string needs double quotes inside the shell's quotes: '"tea"'.`
    throw new CommandError(`The payload is not valid JSON: ${(error as Error).message}. ${hint}`, CALLED_WRONGLY)
  }
}

/** @throws {CommandError} if the actor would get another integer than the typed one, or null */
function exactNumber(digits: string): number {
  const number = Number(digits)
  if (/^-?\d+$/.test(digits) ? Number.isSafeInteger(number) || String(number) === digits : Number.isFinite(number))
    return number
  throw new CommandError(
    `The payload contains ${digits}, which a JavaScript number would round to ${number}. Send it as a string.`,
    CALLED_WRONGLY,
  )
}

const POLL_MS = 200
/** The time limits of a graceful stop are shorter. */
const MAX_POLLS = 600

/** `troupe drain [NODE]`: ends when the node is gone. */
export async function drain(name: string | undefined, options: ActionOptions, terminal: Terminal): Promise<number> {
  if (options.replicas) return moveReplicas('/drain', name, options, terminal)
  const client = new ConsoleClient(options, terminal)
  const view = await client.cluster()
  const { uid, name: node } =
    name === undefined ? view.nodes.find((each) => each.uid === view.self)! : nodeNamed(view, name)
  for (const [keyspace, { atRisk = 0 }] of keyspacesOf(view))
    if (atRisk > 0)
      terminal.err(
        `Warning: ${counted(atRisk, 'shard')} of keyspace ${plain(keyspace)} may have no quorum while ${plain(node)} is stopped.`,
      )
  await client.post('/stop', { node: uid })
  for (let poll = 0; poll < MAX_POLLS; poll++) {
    await sleep(POLL_MS)
    if (!(await isRunning(client, uid, uid === view.self))) {
      terminal.out(options.json ? JSON.stringify({ node, isStopped: true }) : `${plain(node)} has stopped.`)
      return DONE
    }
  }
  terminal.err(`${plain(node)} is still stopping. "troupe status" shows when it is gone.`)
  return FAILED
}

/** `troupe drain --replicas [NODE]` and `troupe undrain [NODE]`: for all keyspaces, entity types and replica groups. */
export async function moveReplicas(
  path: '/drain' | '/undrain',
  name: string | undefined,
  options: ActionOptions,
  terminal: Terminal,
): Promise<number> {
  const client = new ConsoleClient(options, terminal)
  const isDraining = path === '/drain'
  const all = [...keyspacesOf(await client.cluster())]
  const before = isDraining ? all : []
  // With an engine a node runs shards, and has no replicas.
  const held = all.some(([, { engine }]) => engine !== undefined) ? 'shards' : 'replicas'
  const { node } = (await client.post(path, { node: name })) as { readonly node: string }
  const rooms = before.map(([keyspace, status]) => ({ keyspace, ...roomWithout(node, status) }))
  for (const { keyspace, left, needed } of rooms)
    if (left < needed && held === 'replicas')
      terminal.err(
        `Warning: keyspace ${plain(keyspace)} has ${needed} ${needed === 1 ? 'replica' : 'replicas'} of each row, but ` +
          `${left} other ${left === 1 ? 'node' : 'nodes'} can hold replicas. Add a node, or run "troupe undrain".`,
      )
  if (isDraining) for (const warning of groupWarningsOf(await client.cluster(), node)) terminal.err(warning)
  const isAlone = rooms.length > 0 && rooms.every(({ left }) => left === 0)
  const what = isDraining ? `is moving its ${held} to other nodes` : `accepts ${held} again`
  const text = isAlone
    ? `is drained, but keeps its ${held} until another node can take them.`
    : `${what}. "troupe status" shows the progress.`
  terminal.out(options.json ? JSON.stringify({ node, isDraining }) : `${plain(node)} ${text}`)
  return DONE
}

/** Names the groups that keep a replica on a drained node. */
function groupWarningsOf(view: ClusterView, node: string): readonly string[] {
  return [...replicaGroupsOf(view)].flatMap(([group, { replicas, copies, drained = [], usableNodes = 0 }]) => {
    if (replicas.every((replica) => replica.node !== node)) return []
    const start = `Warning: replica group ${plain(group)} keeps its replica on ${plain(node)}`
    if (!drained.includes(node)) return `${start}. The log of the console's node says why.`
    return usableNodes < copies ? `${start} until you add a node.` : []
  })
}

/** Counts the other nodes that can hold replicas, and the replicas of a shard. @param node a name or an id */
function roomWithout(node: string, { nodes = [], shards }: KeyspaceView): Readonly<Record<'left' | 'needed', number>> {
  const others = nodes.filter(({ id, name }) => id !== node && name !== node)
  return {
    left: others.filter(({ holdsCopies, isDraining }) => holdsCopies && !isDraining).length,
    needed: Math.max(0, ...shards.map(({ copies }) => copies.filter(({ isJoining }) => !isJoining).length)),
  }
}

/** `troupe compact`: ends when the files of the nodes have no deleted data. */
export async function compact(options: ActionOptions, terminal: Terminal): Promise<number> {
  const timeoutMs = timeoutMsOf(options.timeout ?? '600')
  const client = new ConsoleClient(options, terminal, timeoutMs)
  const report = (await client.post('/compact', { timeoutMs })) as CompactionReport
  const { compacted, missed } = report
  if (options.json) terminal.out(JSON.stringify(report))
  else if (compacted.length > 0) terminal.out(`The files of ${plain(compacted.join(', '))} have no deleted data.`)
  else if (missed.length === 0) terminal.out('The nodes have no files. Run VACUUM FULL in the database instead.')
  for (const { node, reason } of missed) terminal.err(`${plain(node)} may still have deleted data: ${plain(reason)}.`)
  return missed.length === 0 ? DONE : FAILED
}

/** `troupe delete-type NAME`. */
export async function deleteType(
  type: string,
  options: ActionOptions & { readonly yes?: boolean },
  terminal: Terminal,
): Promise<number> {
  if (options.yes !== true)
    throw new CommandError(`This permanently deletes all data of ${plain(type)}. Pass --yes to confirm.`)
  const timeoutMs = timeoutMsOf(options.timeout ?? '600')
  const client = new ConsoleClient(options, terminal, timeoutMs)
  const { missed } = (await client.post('/delete-type', { type, timeoutMs })) as DeletionReport
  terminal.out(options.json ? JSON.stringify({ type, missed }) : `${plain(type)} is deleted.`)
  for (const node of missed)
    terminal.err(`${plain(node)} is offline or has failed, and may still have it. Run this again later.`)
  return missed.length === 0 ? DONE : FAILED
}

/** `troupe delete-group NAME`. */
export async function deleteGroup(
  group: string,
  options: ActionOptions & { readonly yes?: boolean },
  terminal: Terminal,
): Promise<number> {
  if (options.yes !== true)
    throw new CommandError(
      `This permanently deletes the state of replica group ${plain(group)}. Pass --yes to confirm.`,
    )
  const timeoutMs = timeoutMsOf(options.timeout ?? '30')
  const client = new ConsoleClient(options, terminal, timeoutMs)
  const { missed } = (await client.post('/delete-group', { group, timeoutMs })) as Pick<DeletionReport, 'missed'>
  terminal.out(options.json ? JSON.stringify({ group, missed }) : `Replica group ${plain(group)} is empty.`)
  for (const node of missed) terminal.err(`${plain(node)} is offline, and keeps its replica until it returns.`)
  return missed.length === 0 ? DONE : FAILED
}

/** `troupe clear-loss NODE`. */
export async function clearLoss(
  node: string,
  options: ActionOptions & { readonly yes?: boolean },
  terminal: Terminal,
): Promise<number> {
  if (options.yes !== true)
    throw new CommandError(
      `This deletes the files that ${plain(node)} has set aside, which may be the only copy of some writes. Save them with "troupe recover", and then pass --yes.`,
    )
  await new ConsoleClient(options, terminal).post('/clear-loss', { node })
  terminal.out(options.json ? JSON.stringify({ node, isCleared: true }) : `${plain(node)} has no files set aside now.`)
  return DONE
}

/** `troupe remove NODE`: ends when the node has no replica. */
export async function remove(node: string, options: ActionOptions, terminal: Terminal): Promise<number> {
  const request = { node, force: options.force === true, timeoutMs: timeoutMsOf(options.timeout ?? '600') }
  const client = new ConsoleClient(options, terminal, request.timeoutMs)
  // With force the groups act first, so they may have changed although the store refuses.
  const forced = request.force ? await groupsOn(client, node) : new Map<string, ReplicaGroupStatus>()
  try {
    await client.post('/remove', request)
  } catch (error) {
    if (!(error instanceof CommandError)) throw error
    if (forced.size > 0 && error.status === FAILED) {
      const listing = await groupsOn(client, node)
      for (const group of forced.keys()) terminal.err(groupOutcomeOf(group, listing.get(group), node))
    }
    if (options.json && error.status === FAILED) terminal.out(JSON.stringify({ node, isRemoved: false }))
    // The node names the option of `store.remove`.
    throw new CommandError(error.message.replace('set "force"', 'pass --force'), error.status)
  }
  const listing = await groupsOn(client, node)
  for (const [group, status] of listing) terminal.err(groupOutcomeOf(group, status, node))
  const isRemoved = [...listing.values()].every(({ givenUp }) => givenUp?.includes(node))
  const outcome = listing.size === 0 ? 'has no replicas. Stop it if it is still running.' : 'has no other replicas.'
  terminal.out(options.json ? JSON.stringify({ node, isRemoved }) : `${plain(node)} ${outcome}`)
  return isRemoved ? DONE : FAILED
}

/** The replica groups that list a replica on a node, by name. */
async function groupsOn(client: ConsoleClient, node: string): Promise<ReadonlyMap<string, ReplicaGroupStatus>> {
  const groups = [...replicaGroupsOf(await client.cluster())]
  return new Map(groups.filter(([, { replicas }]) => replicas.some((replica) => replica.node === node)))
}

/** Says what a removal has done to a group. @param status undefined if the group no longer lists the node */
function groupOutcomeOf(group: string, status: ReplicaGroupStatus | undefined, node: string): string {
  const title = `Replica group ${plain(group)}`
  if (status === undefined) return `${title} has removed ${plain(node)}.`
  const why = plain(status.problem ?? "the log of the console's node says why; correct that, and run this again")
  if (status.givenUp?.includes(node)) return `${title} has given up ${plain(node)}, but does not serve yet: ${why}.`
  return `${title} keeps its replica on ${plain(node)}: ${why}.`
}

/** @param isAsked whether the console is that of the node itself */
async function isRunning(client: ConsoleClient, uid: string, isAsked: boolean): Promise<boolean> {
  let view: ClusterView
  try {
    view = await client.cluster()
  } catch (error) {
    const isClosed = error instanceof CommandError && error.status === UNREACHABLE && !(error instanceof SilenceError)
    if (isAsked && isClosed) return false
    throw error
  }
  const members = view.nodes.find((node) => node.uid === view.self)?.members ?? []
  const isMember = members.some((member) => member.uid === uid && member.state !== 'down' && member.state !== 'removed')
  return isMember || [...view.nodes, ...(view.silent ?? [])].some((node) => node.uid === uid)
}
