// The registry of the parts of a program that describe themselves to consoles. The package of each part defines its view.
import type { AnyRef } from '../kernel/actor/ref.ts'
import type { Extension } from '../system/actor-system.ts'
import { extension } from '../system/extensions.ts'

/** A part of a program that describes itself to consoles. Its kind determines the type of its view, which is plain data. */
export interface StatusPart<Kind extends string = string, View = unknown> {
  readonly kind: Kind
  readonly name: string
  read(): View | Promise<View>
  /** For a part that can keep its node from taking requests. @returns null if the part is ready */
  whyNotReady?(view: View): string | null
  /** For a part with an actor for each key. */
  readonly keyed?: KeyedPart
  /** Answers a query of the part's page in the dashboard, with plain data. @returns null if there is no such thing */
  inspect?(query: Readonly<Record<string, string>>, timeoutMs: number): Promise<unknown>
  /** Performs an action of an operator. It calls `onProgress` meanwhile, and resolves to the last progress. */
  act?(
    request: Readonly<Record<string, unknown>>,
    options: { readonly signal: AbortSignal; readonly onProgress: (progress: unknown) => void },
  ): Promise<unknown>
}

export const statusParts: Extension<Set<StatusPart>> = extension('status-parts', () => new Set<StatusPart>())

/** Gives a drill the console's verdict on the cluster. */
export interface StatusVerdict {
  /** Lists the faults that make the cluster unhealthy, the most severe first. Null unless the node appears in consoles. */
  read: (() => Promise<readonly { readonly kind: string; readonly cause: string; readonly remedy: string }[]>) | null
}

export const statusVerdict: Extension<StatusVerdict> = extension(
  'status-verdict',
  (): StatusVerdict => ({ read: null }),
)

/** Gives a drill the mistakes that a node has found in the user's code. A restart of that node would remove them from any status. */
export interface DefectListener {
  /** Null outside of drills. */
  report: ((defect: string) => void) | null
}

export const defects: Extension<DefectListener> = extension('defects', (): DefectListener => ({ report: null }))

/** Finds actors by key. */
export interface KeyedPart {
  /**
   * The actors of this node with keys that begin with `prefix`: the one whose key it is, and then the most recently used ones.
   *
   * @param limit maximum of their number
   */
  find(prefix: string, limit: number): Promise<readonly KeyedActor[]>
  /** The names of the declared indexes. */
  readonly indexes: readonly string[]
  /** Yields the keys that have saved something, in their order, whether or not they have an actor now. */
  list(query: {
    readonly prefix: string
    readonly where?: Readonly<Record<string, string | number | boolean>>
    readonly limit: number
    readonly timeoutMs: number
  }): AsyncIterable<{ readonly key: string }>
  /** The saved data of a key, whether or not it has an actor now. Null if there is none. */
  saved(key: string, options: { readonly timeoutMs: number }): Promise<SavedActor | null>
  /** The ref that reaches a key, wherever it runs. */
  refOf(key: string): AnyRef
}

export interface KeyedActor {
  readonly key: string
  /** Null while it has no actor, but only a state. */
  readonly path: string | null
  readonly shard: number
  /** Time since its last request, in ms. */
  readonly idleMs: number
  /** Requests without an answer. */
  readonly waiting: number
}

export interface SavedActor {
  /** Undefined if there is none. */
  readonly state: unknown
  readonly alarms: readonly {
    readonly name: string
    readonly id: string | null
    readonly payload: unknown
    readonly atMs: number
    readonly cron: string | null
    readonly failures: number
    readonly isRunning: boolean
  }[]
  /** The first collections, each with its last rows. */
  readonly collections: readonly {
    readonly name: string
    readonly rows: readonly { readonly key: string | number; readonly value: unknown }[]
  }[]
}
