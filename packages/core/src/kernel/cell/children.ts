import { ActorRef, type AnyRef } from '../actor/ref.ts'
import type { Cell } from './cell.ts'
import * as lifecycle from './lifecycle.ts'
import { LocalRef } from './local-ref.ts'

/** The children of one actor, in spawn order. An intrusive linked list saves a map entry per child. Only named children are in a map. */
export class Children {
  oldest: Cell | null = null
  youngest: Cell | null = null
  size = 0
  #named: Map<string, Cell> | null = null

  add(child: Cell): void {
    child.older = this.youngest
    if (this.youngest === null) this.oldest = child
    else this.youngest.younger = child
    this.youngest = child
    this.size++
    if (child.givenName === null) return
    this.#named ??= new Map()
    this.#named.set(child.givenName, child)
  }

  remove(child: Cell): void {
    if (child.older === null) this.oldest = child.younger
    else child.older.younger = child.younger
    if (child.younger === null) this.youngest = child.older
    else child.younger.older = child.older
    child.older = null
    child.younger = null
    this.size--
    if (child.givenName !== null) this.#named?.delete(child.givenName)
  }

  /** The child that was given that name. */
  named(name: string): Cell | null {
    return this.#named?.get(name) ?? null
  }

  *[Symbol.iterator](): Iterator<Cell> {
    for (let child = this.oldest; child !== null;) {
      // The loop's body may remove the child.
      const next: Cell | null = child.younger
      yield child
      child = next
    }
  }
}

export function childNamed(parent: Cell, name: string): Cell | null {
  const children = parent.life?.children ?? null
  if (children === null) return null
  if (!name.startsWith('$')) return children.named(name)
  for (const child of children) if (child.name === name) return child
  return null
}

/** The actor at a path relative to `ancestor`. */
export function descendant(ancestor: Cell, path: string): Cell | null {
  let cell: Cell | null = ancestor
  for (const name of path.split('/')) if (name !== '') cell = cell && childNamed(cell, name)
  return cell
}

/** @returns false if the actor is not a child of `parent` */
export function stopChild(parent: Cell, ref: AnyRef, drain: boolean): boolean {
  if (!(ref instanceof ActorRef) || ref.nodeUid !== parent.ref.nodeUid) return false
  const child = childOf(parent, ref)
  if (child === null) {
    // The child may have stopped itself, and its parent does not know yet.
    const place = cellOf(ref)?.place ?? ref.path
    return place.slice(0, place.lastIndexOf('/')) === parent.place
  }
  if (drain) lifecycle.drainAndStop(child)
  else lifecycle.stop(child)
  return true
}

function childOf(parent: Cell, ref: AnyRef): Cell | null {
  const cell = cellOf(ref)
  if (cell !== null) return cell.parent === parent && !cell.stopped ? cell : null
  // The ref has returned from another node.
  const child = childNamed(parent, ref.path.slice(ref.path.lastIndexOf('/') + 1))
  return child?.ref.id === ref.id ? child : null
}

/** The cell that a ref points to directly. `cell.ts` imports this file, so `instanceof Cell` would be a circular import. */
export function cellOf(ref: AnyRef): Cell | null {
  return ref instanceof LocalRef && ('incarnation' satisfies keyof Cell) in ref.target ? (ref.target as Cell) : null
}
