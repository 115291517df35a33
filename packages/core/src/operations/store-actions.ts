import { TroupeError } from '../host/errors.ts'
import type { Extension } from '../system/actor-system.ts'
import { extension } from '../system/extensions.ts'

/** The operations on all keyspaces and entity types that a console offers. `Store` of the package `data` has them. */
export interface StoreActions {
  backup(options: {
    readonly timeoutMs?: number
    readonly omit?: readonly string[]
  }): AsyncGenerator<Uint8Array, void, undefined>
  restore(read: () => AsyncIterable<Uint8Array>): Promise<unknown>
  restoreEntity(
    entity: { readonly type: string; readonly key: string },
    from: (() => AsyncIterable<Uint8Array>) | Date,
  ): Promise<unknown>
  compact(options: { readonly timeoutMs?: number }): Promise<unknown>
  deleteType(name: string, options: { readonly timeoutMs?: number }): Promise<unknown>
  clearLoss(node: string): Promise<void>
  drain(node: string): Promise<void>
  undrain(node: string): Promise<void>
  remove(node: string, options: { readonly force?: boolean; readonly timeoutMs?: number }): Promise<void>
}

/** The same for replica groups. `ReplicaGroups` of the package `strategies` has them. */
export interface GroupActions extends Pick<StoreActions, 'remove'> {
  nodes(): Promise<readonly string[]>
  drain(node: string, options?: { readonly timeoutMs?: number }): Promise<void>
  undrain(node: string, options?: { readonly timeoutMs?: number }): Promise<void>
  backup(group: string, options: { readonly timeoutMs?: number }): AsyncGenerator<Uint8Array, void, undefined>
  restore(group: string, read: () => AsyncIterable<Uint8Array>, options: { readonly force?: boolean }): Promise<unknown>
  delete(group: string, options: { readonly timeoutMs?: number }): Promise<unknown>
}

interface OfferedActions {
  /** Null until the node joins a keyspace. */
  store: StoreActions | null
  /** Null until it joins a replica group. */
  groups: GroupActions | null
}

export const storeActions: Extension<OfferedActions> = /* @__PURE__ */ extension(
  'store-actions',
  (): OfferedActions => ({ store: null, groups: null }),
)

/** A backup cannot be created, read or restored. */
export class BackupError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.BackupError')
  override readonly name = 'BackupError'
  readonly code = 'BACKUP_FAILED'
  readonly reason: 'corrupt' | 'unavailable' | 'unjoined' | 'old-nodes' | 'has-data' | 'mismatch' | 'bucket' | 'cold'

  constructor(reason: BackupError['reason'], what: string, cause?: unknown) {
    super(what, { cause })
    this.reason = reason
  }
}

/** The keyspaces and entity types that exist only in the memory of a process that has seeds or is a client. */
export const privateData: Extension<Set<string>> = /* @__PURE__ */ extension('private-data', () => new Set<string>())
