import { InvalidOptionError } from '@troupe/core'
import { is } from '@troupe/core/internal/kernel'
import type { RaftMachine } from '../../consensus/raft/raft.ts'
import { type AnyMachine, PEEK } from '../../consensus/raft/sessions.ts'
import { VERSIONS } from '../../consensus/raft/state-version.ts'
import { codec, copyOf } from '../state/copies.ts'
import { type Facade, isActorSnapshot, type Program } from './program.ts'
import { type VersionOptions, Versions } from './versions.ts'

/** The state machine of a group. Without `query`, the group takes only writes. */
export type GroupMachine<O, R, Q, A> = Pick<RaftMachine<O, R, Q, A>, 'apply' | 'snapshot' | 'restore'> &
  Partial<Pick<RaftMachine<O, R, Q, A>, 'query' | 'rows' | 'restoreRows' | 'sizeBytes' | 'checksum'>>

/** A state machine of a group that has the option `version`. Its methods also get the group's version. */
export interface VersionedMachine<O, R, Q, A> extends Omit<GroupMachine<O, R, Q, A>, 'apply' | 'query' | 'restore'> {
  apply(operation: O, version: number): R
  query?(query: Q, version: number): A
  restore(snapshot: unknown, version: number): void
}

export type UserMachine = VersionedMachine<unknown, unknown, unknown, unknown>

/** The length of an operation in a log line. */
const MAX_SHOWN = 80

const MACHINE_FACADE: Facade = {
  id: 'replica-group',
  kinds: /* @__PURE__ */ new Map([
    ['write', 'write'],
    ['query', 'read'],
    ['status', 'status'],
  ]),
  outputs: /* @__PURE__ */ new Map(),
  wrap: (_message, payload) => payload,
}

/** @param group the name of the group @throws {InvalidOptionError | NotSerializableError} */
export function machineProgram(make: () => UserMachine, group: string, options: VersionOptions<unknown>): Program {
  checkMachine(make, options)
  return {
    facade: MACHINE_FACADE,
    version: options.version ?? 1,
    canDowngrade: options.downgrade !== undefined,
    replays: true,
    machine: () => toRaftMachine(make(), group, options),
    prepare: (operation) => operation,
    describe,
    partsOf: (machine) => (machine.rows === undefined ? [['snapshot', machine.snapshot()]] : null),
  }
}

function describe(operation: unknown): string {
  const text = String(JSON.stringify(operation, (_key, value) => (typeof value === 'bigint' ? String(value) : value)))
  return `the operation ${text.length > MAX_SHOWN ? `${text.slice(0, MAX_SHOWN)}...` : text}`
}

function checkMachine(make: () => UserMachine, { migrate, downgrade }: VersionOptions<unknown>): void {
  const machine = typeof make === 'function' ? make() : null
  const shape = 'a function that returns a new { apply, query, snapshot, restore }'
  const methods = ['apply', 'snapshot', 'restore'] as const
  if (machine === null || is.objectWith(shape, ...methods)(machine) !== null)
    throw new InvalidOptionError('replicaGroup', 'machine', shape, make)
  const asyncMethod = methods.find((method) => machine[method].constructor.name === 'AsyncFunction')
  if (asyncMethod !== undefined)
    throw new InvalidOptionError('replicaGroup', asyncMethod, 'synchronous, without I/O', machine[asyncMethod])
  // No replica could start with a snapshot that is not plain data.
  if (machine.rows === undefined) codec.encode(machine.snapshot())
  else if (migrate !== undefined || downgrade !== undefined) {
    const option = migrate === undefined ? 'downgrade' : 'migrate'
    const expected = 'omitted for a machine with rows, so convert each row when you use it'
    throw new InvalidOptionError('replicaGroup', option, expected, migrate ?? downgrade)
  }
}

/** Adds the methods that Raft requires, and a user may omit. */
function toRaftMachine(machine: UserMachine, group: string, options: VersionOptions<unknown>): AnyMachine {
  const { rows, restoreRows, sizeBytes } = machine
  /** Without the option, a method's second parameter may have a default of another meaning. */
  const call = (method: (value: unknown, version: number) => unknown, value: unknown): unknown =>
    Reflect.apply(method, machine, options.version === undefined ? [value] : [value, versions.current])
  const restore = (snapshot: unknown): void => {
    if (isActorSnapshot(snapshot))
      throw new InvalidOptionError(
        'replicaGroup',
        'name',
        'new, because a replicated actor has stored this group',
        group,
      )
    call(machine.restore, snapshot)
  }
  const peek = (query: unknown): unknown => {
    if (machine.query !== undefined) return call(machine.query, query)
    throw new InvalidOptionError('replicaGroup', 'query', 'a method of the state machine', undefined)
  }
  const snapshot = (): unknown => machine.snapshot()
  const versions: Versions = new Versions({
    options: () => options,
    convert: (convert) => restore(copyOf(convert(copyOf(snapshot())))),
  })
  return {
    [VERSIONS]: versions,
    apply: (operation) => copyOf(call(machine.apply, operation)),
    query: (query) => copyOf(peek(query)),
    [PEEK]: (query) => {
      const answer = peek(query)
      // The member would await it. The copy refuses it.
      return answer instanceof Promise ? copyOf(answer) : answer
    },
    snapshot,
    restore,
    // An operation that throws has the checksum 0. So even a constant finds the replica on which `apply` alone throws.
    checksum: (result) => machine.checksum?.(result) ?? 1,
    ...(rows && { rows: rows.bind(machine) }),
    ...(restoreRows && { restoreRows: restoreRows.bind(machine) }),
    ...(sizeBytes && { sizeBytes: sizeBytes.bind(machine) }),
  }
}
