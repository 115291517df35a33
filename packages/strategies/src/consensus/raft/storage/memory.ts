import { Serial } from '@troupe/core/internal/kernel'
import type { SnapshotId } from '../core/message.ts'
import type { Persist, Stored } from '../core/ready.ts'
import type { RaftStorage, StateChunks, StoredSnapshot } from '../storage.ts'
import { LogContent, startFrom } from './log-step.ts'

/**
 * Stores a member in memory for as long as this object exists. Pass the same one to an actor that is started again.
 * Use it for tests, and for state that may be lost: when the process ends, the member loses its vote and its log. It
 * must not return under its old id. If a majority of such members end together, the group and its state are lost.
 */
export function memoryRaftStorage(): RaftStorage {
  return new MemoryStorage()
}

class MemoryStorage implements RaftStorage {
  readonly #serial = new Serial()
  #log = new LogContent()
  #latest: { readonly snapshot: SnapshotId; readonly state: readonly Uint8Array[] } | null = null

  load(): Promise<Stored | null> {
    return this.#serial.run(() => {
      if (this.#latest === null) return null
      const { snapshot } = this.#latest
      const stored = startFrom(snapshot, this.#log)
      this.#log = new LogContent()
      this.#log.take({ hard: stored.hard, previous: snapshot, kind: 'reset', entries: stored.entries })
      return stored
    })
  }

  async write({ hard, snapshot, entries }: Persist): Promise<void> {
    const previous = snapshot ?? this.#log.last
    this.#log.take({ hard: hard ?? this.#log.hard, previous, kind: snapshot === null ? 'write' : 'reset', entries })
  }

  writeSnapshot(snapshot: SnapshotId, state: StateChunks): Promise<void> {
    return this.#serial.run(async () => {
      const copy: Uint8Array[] = []
      for await (const chunk of state) copy.push(chunk.slice())
      if (snapshot.index >= (this.#latest?.snapshot.index ?? 0)) this.#latest = { snapshot, state: copy }
      // The first entry of a new member follows this one.
      if (this.#log.isEmpty) this.#log.base = { term: snapshot.term, index: snapshot.index }
    })
  }

  async readSnapshot(): Promise<StoredSnapshot | null> {
    return this.#latest
  }

  async compact(index: number): Promise<void> {
    this.#log.compact(index)
  }

  async close(): Promise<void> {}
}
