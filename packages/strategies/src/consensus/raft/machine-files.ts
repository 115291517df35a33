/**
 * Files in which a machine keeps its state, so that the state may exceed the memory, and a start replays only the end of the log.
 *
 * The files are a cache. The storage of the member can always rebuild the state, so a machine discards files that it doubts.
 */
export interface MachineFiles {
  /** Whether the state is in files, or is large enough for them. A smaller state gets checkpoints only to free memory. */
  readonly isLarge: boolean
  /** The memory of the changes that the next checkpoint writes. */
  readonly bufferedBytes: number
  /** Gives this new machine the state of the last checkpoint, if `accepts` its mark. @returns false if the machine stays empty */
  reopen(accepts: (mark: Uint8Array) => boolean): Promise<boolean>
  /**
   * Writes the state as it is now, together with a mark. Operations are applied meanwhile.
   *
   * @param isIdle whether there is time to compact the files
   * @returns false if that has failed; the state then stays in memory
   */
  checkpoint(mark: Uint8Array, isIdle: boolean): Promise<boolean>
  /** Verifies the files in small steps, each of which yields the bytes that it has read. Corrupt files restart the member. */
  scrub?(): Iterable<number>
  /** Called when a member starts to use this machine. */
  attach(owner: MachineOwner): void
  /** Null while there is memory for more operations. Otherwise a promise that resolves when there is. */
  room(): Promise<void> | null
  /** Runs the large snapshots of a node one after another. */
  inTurn(snapshot: () => Promise<void>): Promise<void>
  /** Ends the use of the files. @param isReplaced whether another machine has a later state, so that these files can be deleted */
  close(isReplaced: boolean): Promise<void>
}

/** The member that uses a machine with files. */
export interface MachineOwner {
  /** The memory of the applied entries in its log. */
  readonly logBytes: number
  /** Writes a checkpoint, and removes the applied entries from memory. @returns false if that is not possible now */
  release(): Promise<boolean>
}
