import { Serial } from '@troupe/core'

export type Release = () => Promise<void>

/** A lock on a disk that the keyspaces of one node hold together. On Linux, each lock of a disk costs a child process. */
export class SharedLock {
  readonly #take: () => Promise<Release>
  readonly #serial = new Serial()
  #holders = 0
  #release: Release | null = null

  /** @param take locks the disk for the first holder, and returns what the last one calls */
  constructor(take: () => Promise<Release>) {
    this.#take = take
  }

  get holders(): number {
    return this.#holders
  }

  /** @returns a function to call once. Rejects with `FileInUseError` while another process has the lock */
  hold(): Promise<Release> {
    return this.#serial.run(async () => {
      this.#release ??= await this.#take()
      this.#holders++
      return () => this.#serial.run(() => this.#leave())
    })
  }

  async #leave(): Promise<void> {
    if (--this.#holders > 0) return
    const release = this.#release!
    this.#release = null
    await release()
  }
}
