/** An argument of a command, for COMMAND DOCS. Redis has the same names and order of fields. */
export interface Argument {
  readonly name: string
  readonly type: string
  readonly key_spec_index?: number
  readonly token?: string
  readonly flags?: readonly ('optional' | 'multiple')[]
  readonly arguments?: readonly Argument[]
}

/** Documentation of a command, for COMMAND DOCS. */
export interface CommandDocs {
  /** Version of Redis that added it. */
  readonly since: string
  readonly group: string
  readonly summary: string
  readonly arguments: readonly Argument[]
}

const KEY: Argument = { name: 'key', type: 'key', key_spec_index: 0 }
const KEYS: Argument = { ...KEY, flags: ['multiple'] }
const VALUE: Argument = { name: 'value', type: 'string' }

function argument(name: string, type = 'string', token?: string): Argument {
  return token === undefined ? { name, type } : { name, type, token }
}

function optional(given: Argument): Argument {
  const { arguments: inner, ...rest } = given
  const flagged: Argument = { ...rest, flags: ['optional', ...(given.flags ?? [])] }
  return inner === undefined ? flagged : { ...flagged, arguments: inner }
}

function group(name: string, type: 'oneof' | 'block', ...inner: readonly Argument[]): Argument {
  return { name, type, arguments: inner }
}

function word(token: string): Argument {
  return { name: token.toLowerCase(), type: 'pure-token', token }
}

const SECONDS = argument('seconds', 'integer')
const MILLISECONDS = argument('milliseconds', 'integer')
const AT_SECONDS = argument('unix-time-seconds', 'unix-time')
const AT_MILLISECONDS = argument('unix-time-milliseconds', 'unix-time')
const WHEN = optional(group('condition', 'oneof', word('NX'), word('XX'), word('GT'), word('LT')))
const HOW = optional(group('async', 'oneof', word('ASYNC'), word('SYNC')))
const SET_WHEN = optional(group('condition', 'oneof', word('NX'), word('XX')))
const SET_UNTIL = optional(
  group(
    'expiration',
    'oneof',
    { ...SECONDS, token: 'EX' },
    { ...MILLISECONDS, token: 'PX' },
    { ...AT_SECONDS, token: 'EXAT' },
    { ...AT_MILLISECONDS, token: 'PXAT' },
    word('KEEPTTL'),
  ),
)
const HELLO = group(
  'arguments',
  'block',
  argument('protover', 'integer'),
  {
    name: 'username_password',
    type: 'block',
    token: 'AUTH',
    flags: ['optional'],
    arguments: [argument('username'), argument('password')],
  },
  optional(argument('clientname', 'string', 'SETNAME')),
)
const NAMES: Argument = { name: 'command-name', type: 'string', flags: ['optional', 'multiple'] }

type Row = readonly [since: string, group: string, summary: string, ...arguments: readonly Argument[]]

const ROWS: Readonly<Record<string, Row>> = {
  get: ['1.0.0', 'string', 'Returns the value of a key', KEY],
  set: ['1.0.0', 'string', 'Sets the value of a key', KEY, VALUE, SET_WHEN, optional(word('GET')), SET_UNTIL],
  setex: ['2.0.0', 'string', 'Sets a value that expires after some seconds', KEY, SECONDS, VALUE],
  psetex: ['2.6.0', 'string', 'Sets a value that expires after some milliseconds', KEY, MILLISECONDS, VALUE],
  setnx: ['1.0.0', 'string', 'Sets the value of a key that does not exist', KEY, VALUE],
  getset: ['1.0.0', 'string', 'Sets the value of a key, returns the value before it', KEY, VALUE],
  getdel: ['6.2.0', 'string', 'Deletes a key, returns its value', KEY],
  append: ['2.0.0', 'string', 'Appends to the value of a key', KEY, VALUE],
  strlen: ['2.2.0', 'string', 'Returns the length of a value', KEY],
  incr: ['1.0.0', 'string', 'Adds 1 to a number', KEY],
  decr: ['1.0.0', 'string', 'Subtracts 1 from a number', KEY],
  incrby: ['1.0.0', 'string', 'Adds to a number', KEY, argument('increment', 'integer')],
  decrby: ['1.0.0', 'string', 'Subtracts from a number', KEY, argument('decrement', 'integer')],
  expire: ['1.0.0', 'generic', 'Sets the time to live of a key in seconds', KEY, SECONDS, WHEN],
  pexpire: ['2.6.0', 'generic', 'Sets the time to live of a key in milliseconds', KEY, MILLISECONDS, WHEN],
  expireat: ['1.2.0', 'generic', 'Sets the expiry time of a key in seconds since 1970', KEY, AT_SECONDS, WHEN],
  pexpireat: [
    '2.6.0',
    'generic',
    'Sets the expiry time of a key in milliseconds since 1970',
    KEY,
    AT_MILLISECONDS,
    WHEN,
  ],
  persist: ['2.2.0', 'generic', 'Removes the expiry time of a key', KEY],
  ttl: ['1.0.0', 'generic', 'Returns the time to live of a key in seconds', KEY],
  pttl: ['2.6.0', 'generic', 'Returns the time to live of a key in milliseconds', KEY],
  type: ['1.0.0', 'generic', 'Returns the type of a value', KEY],
  mget: ['1.0.0', 'string', 'Returns the values of several keys', KEYS],
  mset: [
    ...(['1.0.1', 'string', 'Sets the values of several keys'] as const),
    { name: 'key_value', type: 'block', flags: ['multiple'], arguments: [KEY, VALUE] },
  ],
  del: ['1.0.0', 'generic', 'Deletes keys', KEYS],
  unlink: ['4.0.0', 'generic', 'Deletes keys', KEYS],
  exists: ['1.0.0', 'generic', 'Returns how many of the keys exist', KEYS],
  touch: ['3.2.1', 'generic', 'Marks keys as used, returns how many exist', KEYS],
  dbsize: ['1.0.0', 'server', 'Returns how many keys there are'],
  flushall: ['1.0.0', 'server', 'Deletes all keys', HOW],
  flushdb: ['1.0.0', 'server', 'Deletes all keys', HOW],
  keys: ['1.0.0', 'generic', 'Returns the keys that match a pattern', argument('pattern', 'pattern')],
  scan: [
    ...(['2.8.0', 'generic', 'Returns some keys, and a cursor for the next ones'] as const),
    argument('cursor', 'integer'),
    optional(argument('pattern', 'pattern', 'MATCH')),
    optional(argument('count', 'integer', 'COUNT')),
    optional(argument('type', 'string', 'TYPE')),
  ],
  info: [
    ...(['1.0.0', 'server', 'Returns figures about the server'] as const),
    { name: 'section', type: 'string', flags: ['optional', 'multiple'] },
  ],
  ping: ['1.0.0', 'connection', 'Returns PONG, or the message', optional(argument('message'))],
  echo: ['1.0.0', 'connection', 'Returns the message', argument('message')],
  select: ['1.0.0', 'connection', 'Selects the database: there is only 0', argument('index', 'integer')],
  config: ['2.0.0', 'server', 'Commands about the settings of the server'],
  'config|get': [
    ...(['2.0.0', 'server', 'Returns the settings that match'] as const),
    { name: 'parameter', type: 'block', flags: ['multiple'], arguments: [argument('parameter')] },
  ],
  'config|help': ['5.0.0', 'server', 'Lists the subcommands'],
  command: ['2.8.13', 'server', 'Describes all commands'],
  'command|count': ['2.8.13', 'server', 'Returns how many commands there are'],
  'command|docs': ['7.0.0', 'server', 'Documents commands', NAMES],
  'command|getkeys': [
    ...(['2.8.13', 'server', 'Returns the keys of a command'] as const),
    argument('command'),
    { name: 'arg', type: 'string', flags: ['optional', 'multiple'] },
  ],
  'command|help': ['5.0.0', 'server', 'Lists the subcommands'],
  'command|info': ['2.8.13', 'server', 'Describes commands', NAMES],
  'command|list': [
    ...(['7.0.0', 'server', 'Returns the names of commands'] as const),
    {
      name: 'filterby',
      type: 'oneof',
      token: 'FILTERBY',
      flags: ['optional'],
      arguments: [
        argument('module-name', 'string', 'MODULE'),
        argument('category', 'string', 'ACLCAT'),
        argument('pattern', 'pattern', 'PATTERN'),
      ],
    },
  ],
  client: ['2.4.0', 'connection', 'Commands about connections'],
  'client|getname': ['2.6.9', 'connection', 'Returns the name of this connection'],
  'client|help': ['5.0.0', 'connection', 'Lists the subcommands'],
  'client|id': ['5.0.0', 'connection', 'Returns the id of this connection'],
  'client|info': ['6.2.0', 'connection', 'Describes this connection'],
  'client|kill': [
    ...(['2.4.0', 'connection', 'Closes connections'] as const),
    { name: 'filter', type: 'string', flags: ['multiple'] },
  ],
  'client|list': [
    ...(['2.4.0', 'connection', 'Describes connections'] as const),
    optional(argument('client-type', 'string', 'TYPE')),
    { name: 'client-id', type: 'integer', token: 'ID', flags: ['optional', 'multiple'] },
  ],
  'client|no-evict': [
    ...(['7.0.0', 'connection', 'Sets a flag without effect: no client is ever evicted'] as const),
    group('enabled', 'oneof', word('ON'), word('OFF')),
  ],
  'client|setinfo': [
    ...(['7.2.0', 'connection', 'Sets the name or version of the library'] as const),
    argument('attribute'),
    VALUE,
  ],
  'client|setname': ['2.6.9', 'connection', 'Names this connection', argument('connection-name')],
  auth: ['1.0.0', 'connection', 'Logs in', optional(argument('username')), argument('password')],
  hello: ['6.0.0', 'connection', 'Chooses the version of the protocol', optional(HELLO)],
  quit: ['1.0.0', 'connection', 'Closes the connection'],
}

/** Documentation by the full name of each command. */
export const COMMAND_DOCS: ReadonlyMap<string, CommandDocs> = new Map(
  Object.entries(ROWS).map(([name, [since, group, summary, ...args]]) => [
    name,
    { since, group, summary, arguments: args },
  ]),
)

/** Formats the arguments of a command: `key [EX seconds|KEEPTTL]`. */
export function syntaxOf(given: readonly Argument[]): string {
  return given.map(syntaxOfOne).join(' ')
}

function syntaxOfOne({ name, type, token, flags = [], arguments: inner }: Argument): string {
  const value = type === 'pure-token' ? '' : type === 'oneof' ? inner!.map(syntaxOfOne).join('|') : name
  const own = type === 'block' ? syntaxOf(inner!) : value
  const repeated = flags.includes('multiple') ? `${own} [${own} ...]` : own
  const whole = [token, repeated].filter((part) => part !== undefined && part !== '').join(' ')
  return flags.includes('optional') ? `[${whole}]` : whole
}
