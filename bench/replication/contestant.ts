/** A store whose servers are other processes, with its client in this one. */
export interface Store {
  /** Resolves when the write is on the disks of a majority, or of the only server. */
  put(key: string, value: string): Promise<void>
  /** Reads a state that includes every earlier acknowledged write. */
  get(key: string): Promise<string | undefined>
  /** Adds 1 to a counter, atomically and durably. Only the stores of `updates` and `increments` have it. @returns the new value */
  increment?(key: string): Promise<number>
  stop(): Promise<void>
}

/** A column of the tables. */
export interface Contestant {
  /** @param folder an empty folder for the data of the servers */
  start(folder: string): Promise<Store>
  /** Runs one of the servers, in a process started by `forkMember`. */
  member?(options: string): Promise<void>
}
