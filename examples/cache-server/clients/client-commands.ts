import { integer64 } from '../protocol/integer.ts'
import { bulk, error, integer, OK, SYNTAX_ERROR, verbatim } from '../protocol/reply.ts'
import type { Answering, Session } from './session.ts'

/** Subcommands of CLIENT, with the replies of Redis 7.0. */
export const CLIENT_COMMANDS: Readonly<Record<string, Answering>> = {
  'client|id': ({ id }) => integer(id),
  'client|getname': ({ name, nil }) => (name === '' ? nil : bulk(name)),
  'client|setname': (session, [, , name]) => setName(session, name!) ?? OK,
  'client|setinfo': (session, [, , attribute, value]) => {
    const field = { 'lib-name': 'libraryName', 'lib-ver': 'libraryVersion' }[attribute!.toLowerCase()]
    if (field !== 'libraryName' && field !== 'libraryVersion') return error(`ERR Unrecognized option '${attribute}'`)
    if (!isPlain(value!)) return error(`ERR ${attribute} cannot contain spaces, newlines or special characters.`)
    session[field] = value!
    return OK
  },
  'client|info': (session) => text(`${described(session)}\n`, session),
  'client|list': list,
  'client|kill': kill,
  'client|no-evict': (session, [, , how]) => {
    if (!/^(on|off)$/i.test(how!)) return SYNTAX_ERROR
    session.isSpared = how!.toLowerCase() === 'on'
    return OK
  },
}

/** @returns an error for an invalid name, else null */
export function setName(session: Session, name: string): string | null {
  if (!isPlain(name)) return error('ERR Client names cannot contain spaces, newlines or special characters.')
  session.name = name
  return null
}

/** Whether the value is valid in a line of CLIENT LIST. */
function isPlain(value: string): boolean {
  return /^[!-~]*$/.test(value)
}

function text(lines: string, { resp }: Session): string {
  return resp === 3 ? verbatim(lines) : bulk(lines)
}

/** Client types of Redis. Here all clients are normal. */
const TYPES = ['normal', 'master', 'replica', 'slave', 'pubsub']

/** `CLIENT LIST [TYPE type | ID id ...]` */
function list(session: Session, [, , how, ...values]: readonly string[]): string {
  const clients = connected(session)
  let listed = clients
  if (how?.toLowerCase() === 'type' && values.length === 1) {
    const type = values[0]!.toLowerCase()
    if (!TYPES.includes(type)) return error(`ERR Unknown client type '${values[0]}'`)
    if (type !== 'normal') listed = []
  } else if (how?.toLowerCase() === 'id' && values.length > 0) {
    const ids = values.map(integer64)
    if (ids.includes(null)) return error('ERR Invalid client ID')
    listed = ids.flatMap((id) => clients.find((each) => each.id === Number(id)) ?? [])
  } else if (how !== undefined) return SYNTAX_ERROR
  return text(listed.map((each) => `${described(each)}\n`).join(''), session)
}

/** Returns the connected clients, without killed ones whose `close` event is still to come. */
function connected({ settings }: Session): Session[] {
  return [...settings.clients.values()].filter(({ link }) => link?.destroyed !== true)
}

/** Returns a line of CLIENT LIST. Values that Node does not know are 0, and the file descriptor is -1. */
function described(session: Session): string {
  const { id, name, isSpared, command, resp, link, libraryName, libraryVersion } = session
  const nowMs = performance.now()
  const unread = link?.writableLength ?? 0
  const age = Math.floor((nowMs - session.startedMs) / 1_000)
  const idle = Math.floor((nowMs - session.heardMs) / 1_000)
  return [
    `id=${id} addr=${session.address} laddr=${session.localAddress} fd=-1 name=${name} age=${age} idle=${idle}`,
    `flags=${isSpared ? 'e' : 'N'} db=0 sub=0 psub=0 ssub=0 multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0`,
    `rbs=0 rbp=0 obl=0 oll=0 omem=${unread} tot-mem=${unread} events=r cmd=${command} user=default redir=-1 resp=${resp}`,
    // Fields of Redis 7.2, if the client has set them.
    ...(libraryName + libraryVersion === '' ? [] : [`lib-name=${libraryName} lib-ver=${libraryVersion}`]),
  ].join(' ')
}

/** `CLIENT KILL address`, or `CLIENT KILL filter value [filter value ...]` */
function kill(session: Session, [, , ...filters]: readonly string[]): string {
  const isOld = filters.length === 1
  const matches: ((other: Session) => boolean)[] = []
  let sparesItself = !isOld
  if (isOld) matches.push(({ address }) => address === filters[0])
  for (let i = 0; !isOld && i < filters.length; i += 2) {
    const filter = filters[i]!.toLowerCase()
    const value = filters[i + 1]
    const wrong = value === undefined ? SYNTAX_ERROR : wrongValue(filter, value)
    if (wrong !== null) return wrong
    if (filter === 'skipme') sparesItself = value!.toLowerCase() === 'yes'
    else if (filter === 'id') matches.push(({ id }) => id === Number(value))
    else if (filter === 'addr') matches.push(({ address }) => address === value)
    else if (filter === 'laddr') matches.push(({ localAddress }) => localAddress === value)
    else if (filter === 'type') matches.push(() => value!.toLowerCase() === 'normal')
  }
  const killed = connected(session).filter(
    (other) => !(sparesItself && other === session) && matches.every((match) => match(other)),
  )
  for (const other of killed) {
    // The own connection gets its reply first, and then ends.
    if (other === session) session.isOver = true
    else other.link?.destroy()
  }
  if (!isOld) return integer(killed.length)
  return killed.length === 0 ? error('ERR No such client') : OK
}

/** @returns the error for an unknown filter or an invalid value, else null */
function wrongValue(filter: string, value: string): string | null {
  switch (filter) {
    case 'id':
      return (integer64(value) ?? 0n) > 0n ? null : error('ERR client-id should be greater than 0')
    case 'type':
      return TYPES.includes(value.toLowerCase()) ? null : error(`ERR Unknown client type '${value}'`)
    case 'user':
      return value === 'default' ? null : error(`ERR No such user '${value}'`)
    case 'skipme':
      return /^(yes|no)$/i.test(value) ? null : SYNTAX_ERROR
    case 'addr':
    case 'laddr':
      return null
    default:
      return SYNTAX_ERROR
  }
}
