import { InvalidOptionError, is } from '@troupe/core'
import type { RaftMachine } from '../../consensus/raft/raft.ts'
import { codec, copyOf, type Facade, type Program } from './program.ts'

/** The state machine of a group. Without `query`, the group takes only writes. */
export type GroupMachine<O, R, Q, A> = Pick<RaftMachine<O, R, Q, A>, 'apply' | 'snapshot' | 'restore'> &
  Partial<Pick<RaftMachine<O, R, Q, A>, 'query' | 'rows' | 'restoreRows' | 'sizeBytes' | 'checksum'>>

export type AnyMachine = GroupMachine<unknown, unknown, unknown, unknown>

const MACHINE_FACADE: Facade = {
  id: 'replica-group',
  kinds: /* @__PURE__ */ new Map([
    ['write', 'write'],
    ['query', 'read'],
    ['status', 'status'],
  ]),
  wrap: (_message, payload) => payload,
}

/** @throws {InvalidOptionError | NotSerializableError} */
export function machineProgram(make: () => AnyMachine): Program {
  checkMachine(make)
  return { facade: MACHINE_FACADE, machine: () => toRaftMachine(make()), prepare: (operation) => operation }
}

function checkMachine(make: () => AnyMachine): void {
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
}

/** Adds the methods that Raft requires, and a user may omit. */
function toRaftMachine(machine: AnyMachine): RaftMachine<unknown, unknown, unknown, unknown> {
  const { rows, restoreRows, sizeBytes } = machine
  return {
    apply: (operation) => copyOf(machine.apply(operation)),
    query: (query) => {
      if (machine.query !== undefined) return copyOf(machine.query(query))
      throw new InvalidOptionError('replicaGroup', 'query', 'a method of the state machine', undefined)
    },
    snapshot: () => machine.snapshot(),
    restore: (snapshot) => machine.restore(snapshot),
    // An operation that throws has the checksum 0. So even a constant finds the replica on which `apply` alone throws.
    checksum: (result) => machine.checksum?.(result) ?? 1,
    ...(rows && { rows: rows.bind(machine) }),
    ...(restoreRows && { restoreRows: restoreRows.bind(machine) }),
    ...(sizeBytes && { sizeBytes: sizeBytes.bind(machine) }),
  }
}
