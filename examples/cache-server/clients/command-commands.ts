import { type Argument, COMMAND_DOCS, type CommandDocs, syntaxOf } from '../protocol/command-docs.ts'
import { ALL_COMMANDS, COMMAND_TABLE, type Command, commandNamed, isArity, words } from '../protocol/command-table.ts'
import { array, bulk, error, integer, map, SYNTAX_ERROR, set, simple } from '../protocol/reply.ts'
import { glob } from '../shards/glob.ts'
import type { Answering, Session } from './session.ts'

type Resp = Session['resp']

/** Subcommands of COMMAND, with the replies of Redis 7.0. */
export const COMMAND_COMMANDS: Readonly<Record<string, Answering>> = {
  'command|count': () => integer(COMMAND_TABLE.size),
  'command|info': ({ nil, resp }, [, , ...names]) => {
    if (names.length === 0) return allDescribed(resp)
    const wanted = names.map((name) => ALL_COMMANDS.get(name.toLowerCase()))
    return array(wanted.map((command) => (command === undefined ? nil : described(command, resp))))
  },
  'command|docs': ({ resp }, [, , ...names]) => {
    const wanted = names.length === 0 ? COMMAND_TABLE.keys() : names.map((name) => name.toLowerCase())
    return map(
      [...wanted].flatMap((name) => documented(name, resp)),
      resp,
    )
  },
  'command|list': (_, [, , ...filter]) => {
    const found = listed(filter)
    return found === null ? SYNTAX_ERROR : array(found.map(({ name }) => bulk(name)))
  },
  'command|getkeys': (_, [, , ...request]) => {
    const command = commandNamed(request[0]!)
    if (command === undefined) return error('ERR Invalid command specified')
    const [first, last, step] = command.keys
    if (first === 0) return error('ERR The command has no key arguments')
    if (!isArity(command, request.length)) return error('ERR Invalid number of arguments specified for command')
    const end = last === -1 ? request.length - 1 : last
    return array(request.filter((_, at) => at >= first && at <= end && (at - first) % step === 0).map(bulk))
  },
}

export function allDescribed(resp: Resp): string {
  return array([...COMMAND_TABLE.values()].map((command) => described(command, resp)))
}

/** Describes a command as COMMAND INFO does. */
function described(command: Command, resp: Resp): string {
  const { name, arity, flags, keys, categories, tips, subcommands } = command
  return array([
    bulk(name),
    integer(arity),
    set(words(flags).map(simple), resp),
    ...keys.map(integer),
    set(categories.map(simple), resp),
    set(words(tips).map(bulk), resp),
    set(keySpecs(command, resp), resp),
    set(
      subcommands.map((each) => described(each, resp)),
      resp,
    ),
  ])
}

/**
 * Returns the key specifications: a newer form of key positions, which also covers commands with keys in odd places.
 */
function keySpecs({ name, keys, keyFlags }: Command, resp: Resp): string[] {
  const [first, last, step] = keys
  if (first === 0) return []
  const fields = (of: Readonly<Record<string, string>>): string =>
    map(
      Object.entries(of).flatMap(([field, value]) => [bulk(field), value]),
      resp,
    )
  // Relative to the first key, but -1 is the last argument.
  const range = { lastkey: integer(last === -1 ? -1 : last - first), keystep: integer(step), limit: integer(0) }
  const notes = name === 'set' ? { notes: bulk('RW and ACCESS due to the optional `GET` argument') } : {}
  return [
    fields({
      ...notes,
      flags: set(words(keyFlags).map(simple), resp),
      begin_search: fields({ type: bulk('index'), spec: fields({ index: integer(first) }) }),
      find_keys: fields({ type: bulk('range'), spec: fields(range) }),
    }),
  ]
}

/** `[FILTERBY (MODULE name | ACLCAT category | PATTERN pattern)]` @returns null for any other filter */
function listed(filter: readonly string[]): readonly Command[] | null {
  const all = [...ALL_COMMANDS.values()]
  if (filter.length === 0) return all
  if (filter.length !== 3 || filter[0]!.toLowerCase() !== 'filterby') return null
  const [, by, value] = filter.map((word) => word.toLowerCase())
  if (by === 'module') return []
  if (by === 'aclcat') return all.filter(({ categories }) => categories.includes(`@${value}`))
  if (by !== 'pattern') return null
  const isMatch = glob(value!)
  return all.filter(({ name }) => isMatch(name))
}

/** Returns the reply to CLIENT HELP, COMMAND HELP and CONFIG HELP. */
export function help(name: string): string {
  const lines = ALL_COMMANDS.get(name)!.subcommands.flatMap((each) => {
    const { summary, arguments: args } = COMMAND_DOCS.get(each.name)!
    return [`${each.name.slice(name.length + 1).toUpperCase()} ${syntaxOf(args)}`.trimEnd(), `    ${summary}.`]
  })
  const title = `${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`
  return array([title, ...lines].map(simple))
}

/** Returns a name and its documentation, or nothing for an unknown command. */
function documented(name: string, resp: Resp): string[] {
  const docs = COMMAND_DOCS.get(name)
  return docs === undefined ? [] : [bulk(name), docsReply(name, docs, resp)]
}

function docsReply(name: string, { since, group, summary, arguments: args }: CommandDocs, resp: Resp): string {
  const subcommands = ALL_COMMANDS.get(name)!.subcommands.flatMap((each) => documented(each.name, resp))
  return map(
    [
      ...['summary', summary, 'since', since, 'group', group].map(bulk),
      ...(args.length === 0 ? [] : [bulk('arguments'), array(args.map((each) => argumentReply(each, resp)))]),
      ...(subcommands.length === 0 ? [] : [bulk('subcommands'), map(subcommands, resp)]),
    ],
    resp,
  )
}

function argumentReply(argument: Argument, resp: Resp): string {
  const { flags, arguments: inner, ...plain } = argument
  const fields = Object.entries(plain).flatMap(([field, value]) => [
    bulk(field),
    typeof value === 'number' ? integer(value) : bulk(value),
  ])
  if (flags !== undefined) fields.push(bulk('flags'), set(flags.map(simple), resp))
  if (inner !== undefined) fields.push(bulk('arguments'), array(inner.map((each) => argumentReply(each, resp))))
  return map(fields, resp)
}
