import { AskError, type Caller, type Clock, protocol, ReplyError, type Visitor } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import { entities, entitiesOf, entity } from '@troupe/data'
import { entities as clientEntities } from '@troupe/data/client'
import { type SimulatedClient, type SimulatedNode, scenario } from '@troupe/testkit'
import { agree, join } from '../shared/checks/members.ts'
import { spreadOf } from '../shared/faults/cpu-load.ts'
import { SITE } from '../shared/faults/network.ts'

/** Each line names its author, so that a handler can compare `ctx.caller` with the truth. */
interface Room {
  say: (author: string) => string
  /** Forwards `say` to the hall. */
  pass: (author: string) => string
  /** The caller, and the number of its lines. */
  mine: () => readonly [id: string | undefined, lines: number]
  /** An alarm. */
  tidy: () => void
}
const Room = protocol<Room>('room')

const HALL = 'hall'
const SESSION_MS = 2_500
/** The client whose sessions are revoked. */
const BANNED = 'c1'

/** The application's database of users, and the observations of the run. */
const recordsOf = (clock: Clock) => ({
  clock,
  isBanned: false,
  /** When a revocation of the banned client was confirmed. */
  revokedMs: Number.POSITIVE_INFINITY,
  /** The systems of clients that follow the hall. */
  following: new Set<string>(),
  wrong: [] as string[],
})
type Records = ReturnType<typeof recordsOf>

/**
 * Callers: crashes, moves, partitions, expiring sessions and a revocation. Each handler sees the true caller, and no client gets
 * another's answer, room or alarm.
 */
export const callers = scenario({
  name: 'callers',
  clients: 3,
  realClients: true,
  durationMs: 10_000,
  thinkMs: 100,
  faults: { kinds: ['crash', 'pause', 'partition', 'reset'], meanGapMs: 1_500, afterMs: 1_500 },
  network: SITE,
  async start(node) {
    const records = node.outside(recordsOf)
    const admit = ({ address }: Visitor): Caller | null => {
      const id = /c\d+/.exec(address)![0]
      // The session of the banned client never expires, so that only the revocation can end it.
      if (id === BANNED) return records.isBanned ? null : { id }
      return { id, expiresAtMs: node.runtime.clock.wall() + SESSION_MS }
    }
    const allow = async ({ id }: Caller, key: string): Promise<boolean> => key === HALL || key === id
    const expose = [entitiesOf(Room, { messages: ['say', 'pass', 'mine'], allow })]
    const system = await join(node, { foundAfterMs: 100 }, { admit, expose })
    entities(system, room(records), { disk: node.disk, shards: 2, idleMs: 500, ...spreadOf(node) })
    system.after(4_000 + node.random.below(12_000), () => revoke(node, records))
  },
  client: visit,
  invariant: ({ nodes }) => [...nodes.values()][0]?.outside(recordsOf).wrong[0] ?? null,
  converged: agree,
})

function room({ wrong }: Records) {
  return entity(Room, (ctx) => {
    if (ctx.key !== HALL && !/^c\d+$/.test(ctx.key)) wrong.push(`a rejected message has started ${ctx.key}`)
    const state = ctx.state({ lines: {} as Record<string, number> })
    return {
      say: (author) => {
        if (ctx.caller?.id !== author) wrong.push(`a line of ${author} has the caller ${ctx.caller?.id}`)
        if (ctx.key !== HALL && ctx.key !== author) wrong.push(`${author} has reached the room ${ctx.key}`)
        state.lines[author] = (state.lines[author] ?? 0) + 1
        ctx.alarm('tidy', { afterMs: 300 })
        return author
      },
      pass: (author) => ctx.forward(ctx.entity(Room, HALL), 'say', author),
      mine: () => [ctx.caller?.id, state.lines[ctx.caller?.id ?? ''] ?? 0],
      tidy: () => {
        if (ctx.caller !== null) wrong.push(`the handler of an alarm has the caller ${ctx.caller.id}`)
      },
    }
  })
}

/** Only a node that knows all others can confirm a revocation for them. */
function revoke({ system, others }: SimulatedNode, records: Records): void {
  if (records.isBanned || system.findAll(entitiesOf(Room)).length <= others.length) return
  records.isBanned = true
  system.revoke({ id: BANNED }).then(
    () => Object.assign(records, { revokedMs: records.clock.now() }),
    (error) => system.log.debug('the node has stopped before the revocation was confirmed', error),
  )
}

async function visit(client: SimulatedClient<ClientSystem>): Promise<void> {
  const { name, random, system } = client
  const records = client.outside(recordsOf)
  const { clock, following, wrong } = records
  const rooms = clientEntities(system, Room)
  const pick = <T>(...items: readonly T[]): T => items[random.below(items.length)]!
  if (!following.has(system.uid))
    rooms
      .get(HALL)
      .follow('mine')
      .subscribe({
        next: ([id]) => id !== name && wrong.push(`${name} follows the lines of ${id}`),
        error: (error) =>
          !(name === BANNED && isDenied(error)) && wrong.push(`the follower of ${name} ended: ${error}`),
      })
  following.add(system.uid)
  const key = pick(HALL, name, name, 'c2', 'vault')
  const message = pick('say', 'say', 'pass', 'pass', 'tidy')
  const ref = rooms.get(key)
  if (random.below(4) === 0) return void (message === 'tidy' ? ref.tell(message) : ref.tell(message, name))
  // All clients use the same few ids.
  const options = { timeoutMs: 1_000, ...(random.below(2) === 0 && { id: `${message} ${random.below(4)}` }) }
  const isAllowed = message !== 'tidy' && (key === HALL || key === name)
  const isRevoked = name === BANNED && clock.now() > records.revokedMs
  await client.operation(message, { key }, async () => {
    try {
      const author = await (message === 'tidy' ? ref.ask(message, undefined, options) : ref.ask(message, name, options))
      if (!isAllowed || isRevoked) wrong.push(`"${message}" of ${name} to ${key} was answered`)
      else if (author !== name) wrong.push(`${name} got the answer to a request of ${author}`)
    } catch (error) {
      if (isDenied(error) && isAllowed && name !== BANNED) wrong.push(`${name} was denied "${message}" to ${key}`)
      throw error
    }
  })
}

function isDenied(error: unknown): boolean {
  return error instanceof AskError && error.cause instanceof ReplyError && error.cause.causeCode === 'ACCESS_DENIED'
}
