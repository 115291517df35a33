/** An entity type that only some versions of the program have. */
import { type ActorSystem, protocol } from '@troupe/core'
import { type Entities, entities, entity, query } from '@troupe/data'

interface Note {
  write: () => void
  isWritten: () => boolean
}

const STEP = { timeoutMs: 3_000 } as const

const note = entity(protocol<Note>('note'), (ctx) => {
  const state = ctx.state({ isWritten: false })
  return {
    write() {
      state.isWritten = true
    },
    isWritten: query(() => state.isWritten),
  }
})

/** The nodes that open the type, and its acknowledged writes. */
export class Notes {
  /** The machines whose next process opens the type. */
  readonly openers: Set<string> = new Set()
  readonly #opened = new Map<string, Entities<Note>>()
  readonly #acknowledged: string[] = []

  /** Call it at the start of each process, after `store`. */
  start(name: string, system: ActorSystem): void {
    if (this.openers.has(name)) this.#opened.set(name, entities(system, note, { shards: 2 }))
  }

  async write(name: string): Promise<void> {
    const key = `note ${this.#acknowledged.length}`
    await this.#opened.get(name)!.get(key).ask('write', undefined, STEP)
    this.#acknowledged.push(key)
  }

  /** The acknowledged writes that a node does not find. */
  async lost(name: string): Promise<readonly string[]> {
    const keys = [...this.#acknowledged]
    const found = await Promise.all(
      keys.map((key) => this.#opened.get(name)!.get(key).ask('isWritten', undefined, STEP)),
    )
    return keys.filter((_, i) => !found[i])
  }

  /** Call it when the operator has deleted the type. */
  forget(): void {
    this.#acknowledged.length = 0
  }
}
