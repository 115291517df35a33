/*
 * Runs the user's code on a state, and returns its changes instead of keeping them.
 *
 * The code sees each object of the state through a proxy, and each date or byte array as a copy. An object that it stores stays as it is
 * until the end of the call, and is then logged whole. The state is only changed by applying the result, on the primary as on the backups.
 * So nothing that the code keeps can change the state later.
 */
import { InvalidStateError } from '../errors.ts'
import { type Changes, Operation, perform } from './changes.ts'
import { type Containers, Layer } from './containers.ts'
import { copyOf, NO_TREE, type Resolver, treeOf } from './copies.ts'
import { bytesOf, copyOfLeaf, flatten, kindOf, LEAF, OBJECT } from './graph.ts'
import { PART, type Part, Route } from './part.ts'
import { proxyOf } from './proxies.ts'

/** A `setup` may only take objects out of the state, and a `query` may only read. */
type Mode = 'setup' | 'query' | 'write'

/** The codec takes no more objects in one entry. */
const MAX_VALUES = 1_000_000

/** It allocates no descriptor, which halves the time of the check: see `write64` of `npm run bench -- path --setups=actor`. */
const getterOf = (Object.prototype as { __lookupGetter__?(key: string): unknown }).__lookupGetter__!

export class Tracker {
  readonly containers: Containers
  readonly #title: string
  readonly #root: Part
  /** Null between calls. */
  #mode: Mode | null = null
  #calls = 0
  /** The parts that the setup has reached, by their objects, and by the copies of leaves. */
  readonly #held = new Map<object, Part>()
  /** The same for the running call. */
  #reached = new Map<object, Part>()
  /** The parts of both that are dates or bytes. */
  readonly #heldLeaves: Part[] = []
  #leaves: Part[] = []
  /** The objects that the running write has stored, and that were not in the state. */
  readonly #stored = new Set<unknown>()
  #operations: unknown[] = []
  readonly #copying: Resolver = { resolve: (value) => this.#objectInResult(value) }
  readonly #sharing: Resolver = { ...this.#copying, shares: isProxy }

  /** @param title names the actor in errors */
  constructor(containers: Containers, root: object, title: string) {
    this.containers = containers
    this.#title = title
    this.#root = this.#add(root, null, null, this.#held)
  }

  /** The view of the root. */
  get root(): object {
    return this.#root.view
  }

  /** Whether each object that the setup has taken is still in its place. Otherwise the setup has to run again, with a new tracker. */
  get isCurrent(): boolean {
    const { containers } = this
    for (const { object, parent, key } of this.#held.values()) {
      if (parent === null) continue
      const container = parent.object
      if (
        object !== (Array.isArray(container) ? containers.at(container, key as number) : containers.get(container, key))
      )
        return false
    }
    return true
  }

  /** Runs a setup or a query. */
  read<T>(mode: 'setup' | 'query', call: () => T): T {
    this.#begin(mode)
    try {
      const result = call()
      this.#recordLeaves()
      return result
    } finally {
      this.#end()
    }
  }

  /** @returns the changes, or null without any. The state is as before, also if `call` throws */
  write(call: () => void): Changes | null {
    const { containers } = this
    const layer = new Layer(true)
    const route = new Route(this.#root)
    let logged: readonly unknown[] | null
    let areTrees: boolean
    this.#begin('write')
    containers.layer = layer
    try {
      call()
      this.#recordLeaves()
      if (this.#operations.length === 0) return null
      if (!this.isCurrent) this.#checkHeld()
      logged = this.#asTrees(route)
      areTrees = logged !== null
      logged ??= this.#asTokens(route)
    } finally {
      containers.undo(layer)
      this.#end()
    }
    const steps = route.steps(containers)
    return areTrees ? [steps, logged, true] : [steps, logged]
  }

  /**
   * Most writes store only new plain data, each object once. That takes half the time of tokens: see `write64` of
   * `npm run bench -- path --setups=actor`.
   *
   * @returns null for any other write
   */
  #asTrees(route: Route): readonly unknown[] | null {
    const operations = this.#operations.map((item, i) =>
      i % 4 === 1 ? route.numberOf(this.#partOf(item as object)!) : item,
    )
    const seen = new Set<object>()
    let values = 0
    const resolve = (object: object): object | null => {
      values += Array.isArray(object) ? object.length : 1
      if (values > MAX_VALUES || seen.has(object) || this.#partOf(object) !== undefined) return null
      seen.add(object)
      if (kindOf(object) === OBJECT) this.#checkFields(object)
      return object
    }
    const trees = treeOf(operations, { resolve })
    return trees === NO_TREE ? null : (trees as unknown[])
  }

  #asTokens(route: Route): readonly unknown[] {
    const tokens: unknown[] = []
    const externalOf = (value: object): number | undefined => {
      const part = this.#partOf(value)
      if (part === undefined && kindOf(value) === OBJECT) this.#checkFields(value)
      return part && route.numberOf(part)
    }
    flatten(this.#operations, (token) => this.checkSize(tokens.push(token)), { externalOf })
    return tokens
  }

  /**
   * Copies the result of the running call. It reads the objects behind the proxies where it can, which saves a proxy for each.
   *
   * @param isEncoded whether the result of this query is encoded before the state can change. It may then share the objects of the state
   */
  copyResult(result: unknown, isEncoded = false): unknown {
    return copyOf(result, isEncoded && this.containers.areAllAsSeen ? this.#sharing : this.#copying)
  }

  #objectInResult(value: object): object | null {
    const part = (value as { readonly [PART]?: Part })[PART]
    if (part !== undefined) this.checkUse(part)
    const object = part?.object ?? value
    // The copy of a date may have changes that are not recorded yet.
    const hasLeaves = this.#mode === 'write' && this.#leaves.length + this.#heldLeaves.length > 0
    return (hasLeaves && object instanceof Date) || !this.containers.isAsSeen(object) ? null : object
  }

  /** The setup runs again after a write has replaced one of its objects. It would fail on every replica without a new one. */
  #checkHeld(): void {
    const views = new Map<Part | null, unknown>()
    for (const part of this.#held.values()) {
      const { parent, key } = part
      const view = parent === null ? part.view : Reflect.get(views.get(parent) as object, key as string)
      if (kindOf(view) !== part.kind)
        this.refuse(
          `a write removes "${key}", which the setup has taken out of the state; read it in the handlers instead`,
        )
      views.set(part, view)
    }
  }

  #checkFields(object: object): void {
    for (const key of Reflect.ownKeys(object))
      if (typeof key === 'symbol' || getterOf.call(object, key) !== undefined)
        this.refuse(`the state cannot save the field ${String(key)}, which is a getter or has a symbol as its key`)
  }

  #begin(mode: Mode): void {
    this.#mode = mode
    this.#calls++
    for (const { object, view } of this.#heldLeaves)
      if (view instanceof Date) view.setTime((object as Date).getTime())
      else bytesOf(view).set(bytesOf(object))
  }

  #end(): void {
    this.#mode = null
    if (this.#reached.size > 0) this.#reached = new Map()
    if (this.#stored.size > 0) this.#stored.clear()
    if (this.#leaves.length > 0) this.#leaves = []
    if (this.#operations.length > 0) this.#operations = []
  }

  /** Records the changes of dates and bytes, which have no proxy, because the platform takes none in their place. */
  #recordLeaves(): void {
    for (const part of this.#heldLeaves) this.#recordLeaf(part)
    for (const part of this.#leaves) this.#recordLeaf(part)
  }

  #recordLeaf(part: Part): void {
    const { object, view } = part
    if (view instanceof Date) {
      if (!Object.is(view.getTime(), (object as Date).getTime())) this.change(part, Operation.time, view.getTime())
      return
    }
    const [before, after] = [bytesOf(object), bytesOf(view)]
    let [start, end] = [0, after.length]
    while (start < end && before[start] === after[start]) start++
    while (start < end && before[end - 1] === after[end - 1]) end--
    if (start < end) this.change(part, Operation.bytes, start, after.slice(start, end))
  }

  // For the proxies

  /** The view of a value in a container. @param key see `Part` */
  viewOf(parent: Part, key: unknown, value: unknown): unknown {
    if (typeof value !== 'object' || value === null) {
      this.checkRead(parent)
      return value
    }
    const known = this.#partOf(value)
    if (known !== undefined) return known.view
    if (this.#stored.has(value)) return value
    const place = typeof key === 'object' && key !== null ? this.#partOf(key) : key
    return this.#add(value, parent, place, this.#mode === 'setup' ? this.#held : this.#reached).view
  }

  /** The object behind a view; any other value as it is. */
  objectOf(value: unknown): unknown {
    return typeof value === 'object' && value !== null ? (this.#partOf(value)?.object ?? value) : value
  }

  /** `objectOf` for a value that is put into a container. */
  toStore(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value
    const part = this.#partOf(value)
    if (part === undefined) this.#stored.add(value)
    return part?.object ?? value
  }

  /** Performs an operation tentatively, and records it. Its values must have passed `toStore`. */
  change(part: Part, kind: number, first?: unknown, second?: unknown): void {
    this.checkWrite(part)
    perform(this.containers, kind, part.object, first, second)
    this.#operations.push(kind, part.object, first, second)
  }

  /** @throws {InvalidStateError} for a part of an earlier call, or outside of any */
  checkUse(part: Part): void {
    if (this.#mode !== null && (part.call === 0 || part.call === this.#calls)) return
    this.refuse(
      'a part of the state is used outside of the handler that has read it; read it from the state again, or keep ctx.copy(value)',
    )
  }

  /** Call it before the code learns anything about a part but the objects in it. @throws {InvalidStateError} */
  checkRead(part: Part): void {
    this.checkUse(part)
    if (this.#mode === 'setup')
      this.refuse(
        'the setup reads a value of the state, whose copy would not be saved; read it in the handlers, as state.field',
      )
  }

  /** @throws {InvalidStateError} */
  checkWrite(part: Part): void {
    this.checkUse(part)
    if (this.#mode === 'setup')
      this.refuse('the setup changes the state; put the first values into the argument of ctx.state')
    if (this.#mode === 'query')
      this.refuse('a query changes the state; remove query(...), or change a copy, as with toSorted in place of sort')
  }

  /** Refuses a write before it exhausts the memory, as an index from a payload could. @throws {InvalidStateError} */
  checkSize(values: number): void {
    if (values > MAX_VALUES) this.refuse(`a write stores over ${MAX_VALUES} values; split it`)
  }

  refuse(why: string): never {
    throw new InvalidStateError(`${this.#title}: ${why}`)
  }

  #partOf(value: object): Part | undefined {
    const proxied = (value as { readonly [PART]?: Part })[PART]
    return proxied ?? this.#reached.get(value) ?? this.#held.get(value)
  }

  #add(object: object, parent: Part | null, key: unknown, parts: Map<object, Part>): Part {
    const kind = kindOf(object)!
    const part = { object, kind, view: object, parent, key, call: parts === this.#held ? 0 : this.#calls }
    if (kind !== LEAF) part.view = proxyOf(this, part)
    else if (object instanceof Date || ArrayBuffer.isView(object) || object instanceof ArrayBuffer) {
      part.view = copyOfLeaf(object)
      const leaves = parts === this.#held ? this.#heldLeaves : this.#leaves
      leaves.push(part)
      parts.set(part.view, part)
    }
    parts.set(object, part)
    return part
  }
}

function isProxy(value: object): boolean {
  return (value as { readonly [PART]?: Part })[PART] !== undefined
}
