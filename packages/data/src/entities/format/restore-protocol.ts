/** The steps by which a node sends an entity from a backup to the region that runs it. */
import type { PackedAlarm } from './alarm.ts'
import type { Addressed } from './following.ts'

export type RestoreStep = Addressed & {
  readonly key: string
  /** Names the attempt. The steps of an earlier one fail once another has started. */
  readonly attempt: string
} & RestoreAction

export type RestoreAction =
  | { readonly kind: 'begin' }
  /** Saves rows of collections, which stay invisible. The key of each is the part that follows the generation. */
  | { readonly kind: 'stage'; readonly rows: readonly (readonly [suffix: string, value: Uint8Array])[] }
  /** Replaces the entity with this content and the staged rows, in one write. */
  | { readonly kind: 'replace'; readonly content: EntityContent }

/** The user's data of an entity, without the rows of its collections. `EntityRow` explains the fields. */
export interface EntityContent {
  readonly state: Uint8Array | null
  readonly stateVersion: number
  readonly alarms: readonly PackedAlarm[]
  readonly declared: readonly string[]
  readonly deleted: readonly string[]
  readonly terms: readonly string[]
  /** The latest events. The last one has the number `lastEvent`. */
  readonly events: readonly Uint8Array[]
  readonly lastEvent: number
  /** The highest number that each collection has had as a key; null for an entity without collections. */
  readonly lastNumbers: readonly (readonly [collection: string, number: number])[] | null
}
