/** The fields of a queued request. */
export interface Queued<Owner = unknown> {
  /** Its number in order of arrival. */
  readonly sequence: number
  /** The lowest number is served first. */
  readonly priority: number
  /** Requests with different owners do not wait for each other. */
  readonly owner: Owner
  /** The size of its payload. */
  readonly sizeBytes: number
}

/** Whether the requests of one priority and owner may be served now. */
export type LaneFilter<R extends Queued> = (priority: number, owner: R['owner']) => boolean

/**
 * Orders requests by priority, and by arrival within a priority. A request that returns gets its old place. During
 * overload, the newest one can be served first. Nearly all operations are O(priorities × owners).
 */
export class PriorityQueue<R extends Queued> {
  /** Sorted by priority, without empty ones. */
  #lanes: Lane<R>[] = []
  #size = 0
  #sizeBytes = 0

  get size(): number {
    return this.#size
  }

  /** The size of all queued payloads. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** Inserts a request at its place. */
  add(request: R): void {
    this.#size++
    this.#sizeBytes += request.sizeBytes
    const lane = this.#laneOf(request) ?? this.#addLane(request)
    lane.add(request)
  }

  #laneOf({ priority, owner }: R): Lane<R> | undefined {
    return this.#lanes.find((lane) => lane.priority === priority && lane.owner === owner)
  }

  #addLane({ priority, owner }: R): Lane<R> {
    const lane = new Lane<R>(priority, owner)
    this.#lanes.splice(this.#lanes.findLastIndex((other) => other.priority <= priority) + 1, 0, lane)
    return lane
  }

  /** The number and the size of the requests with the same priority and owner as this one. */
  beside(request: R): { readonly size: number; readonly sizeBytes: number } {
    return this.#laneOf(request) ?? { size: 0, sizeBytes: 0 }
  }

  /**
   * Removes and returns the next request.
   *
   * @param newestFirst within its priority
   */
  take(newestFirst: boolean, mayGo: LaneFilter<R>): R | null {
    let lane: Lane<R> | undefined
    for (const other of this.#lanes) {
      if (lane !== undefined && other.priority > lane.priority) break
      if ((lane === undefined || other.precedes(lane, newestFirst)) && mayGo(other.priority, other.owner)) lane = other
    }
    if (lane === undefined) return null
    const request = newestFirst ? lane.pop() : lane.shift()
    this.#left(lane, request)
    return request
  }

  /** Whether there is a request that may be served now. */
  some(mayGo: LaneFilter<R>): boolean {
    return this.#lanes.some(({ priority, owner }) => mayGo(priority, owner))
  }

  /** Removes a request that has expired. O(queued). */
  remove(request: R): boolean {
    const lane = this.#laneOf(request)
    if (lane === undefined || !lane.remove(request)) return false
    this.#left(lane, request)
    return true
  }

  /** Removes the requests of each priority and owner up to the first one that is not late. */
  takeLate(isLate: (request: R) => boolean): R[] {
    const late: R[] = []
    for (const lane of [...this.#lanes]) {
      for (let oldest = lane.oldest; oldest !== null && isLate(oldest); oldest = lane.oldest) {
        late.push(lane.shift())
        this.#left(lane, oldest)
      }
    }
    return late
  }

  /** Passes each request to `change` in order of arrival, which may give it another owner. O(queued log queued). */
  update(change: (request: R) => void): void {
    for (const request of this.takeLate(() => true).sort((a, b) => a.sequence - b.sequence)) {
      change(request)
      this.add(request)
    }
  }

  #left(lane: Lane<R>, request: R): void {
    lane.sizeBytes -= request.sizeBytes
    this.#size--
    this.#sizeBytes -= request.sizeBytes
    if (lane.size === 0) this.#lanes = this.#lanes.filter((other) => other !== lane)
  }
}

/**
 * Requests of one priority and owner, in order of arrival. One taken out of the middle leaves a hole, `null`; the first and the last
 * item never are holes.
 */
class Lane<R extends Queued> {
  readonly priority: number
  readonly owner: R['owner']
  size = 0
  sizeBytes = 0
  #items: (R | null)[] = []
  #head = 0

  constructor(priority: number, owner: R['owner']) {
    this.priority = priority
    this.owner = owner
  }

  /** Whether its next request comes before that of another lane. Neither may be empty. */
  precedes(other: Lane<R>, newestFirst: boolean): boolean {
    if (newestFirst) return this.#items.at(-1)!.sequence > other.#items.at(-1)!.sequence
    return this.oldest!.sequence < other.oldest!.sequence
  }

  get oldest(): R | null {
    return this.#items[this.#head] ?? null
  }

  /** The place is nearly always at the end, or at the front for a request that returns. */
  add(request: R): void {
    this.size++
    this.sizeBytes += request.sizeBytes
    const last = this.#items.at(-1)
    if (this.size === 1 || last!.sequence < request.sequence) {
      this.#items.push(request)
      return
    }
    let at = this.#head
    for (let other = this.#items[at]; other === null || other!.sequence < request.sequence; other = this.#items[++at]);
    if (at === this.#head && at > 0) this.#items[--this.#head] = request
    else this.#items.splice(at, 0, request)
  }

  /** @throws {TypeError} when it is empty, which never happens: empty lanes are removed */
  shift(): R {
    const request = this.#items[this.#head]!
    this.#items[this.#head] = null
    this.#taken()
    return request
  }

  /** Removes the newest request. */
  pop(): R {
    const request = this.#items.pop()!
    this.#taken()
    return request
  }

  remove(request: R): boolean {
    const at = this.#items.indexOf(request, this.#head)
    if (at === -1) return false
    // Not `splice`, which moves all later items: many requests expire at the same time.
    this.#items[at] = null
    this.#taken()
    return true
  }

  #taken(): void {
    this.size--
    while (this.#head < this.#items.length && this.#items[this.#head] === null) this.#head++
    while (this.#items.length > this.#head && this.#items.at(-1) === null) this.#items.pop()
    if (this.#head <= 512 || this.#head * 2 <= this.#items.length) return
    this.#items = this.#items.slice(this.#head)
    this.#head = 0
  }
}
