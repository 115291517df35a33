/*
 * Nodes that keep one entity type or keyspace in different stores would each run their own copy of it. So a node with an engine
 * compares its storage with that of the nodes that it meets, and the one that has joined later refuses the name until it restarts.
 */
import { KeyspaceOptionsError, type Named } from '../rows/errors.ts'

/** The place in which a node keeps an entity type or keyspace. */
export interface Storage {
  /** The name and the uid of the node. */
  readonly node: string
  readonly uid: string
  /** The wall time at which the node joined. */
  readonly sinceMs: number
  /** The name of the engine, and the id of its space; null for the embedded store. */
  readonly engine: { readonly name: string; readonly space: number } | null
}

export interface StorageCheck {
  /** Compares two storages. Returns that of the receiver; null if it has refused the name. */
  $storage: (other: Storage) => Storage | null
}

/** The id of the protocol under which a node with the embedded store offers a keyspace. It includes {@link StorageCheck}. */
export function hostProtocolId(name: string): string {
  return `keyspace-host/${name}`
}

/** @returns the refusal of the node with the storage `own`; null if it may continue */
export function refusalOf({ name, kind }: Named, own: Storage, other: Storage): KeyspaceOptionsError | null {
  const isSame = own.engine?.space === other.engine?.space && own.engine?.name === other.engine?.name
  const isEarlier = own.sinceMs < other.sinceMs || (own.sinceMs === other.sinceMs && own.uid < other.uid)
  if (isSame || isEarlier) return null
  const [here, there] = [own, other].map(({ engine }) => engine?.name ?? 'the embedded store')
  const store = here === there ? `${there} of another database` : there!
  return new KeyspaceOptionsError(name, { store: here! }, { store, node: other.node }, kind)
}
