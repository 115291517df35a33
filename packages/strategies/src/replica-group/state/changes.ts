/*
 * The changes of one write, as the log holds them. Applying them runs no code of the user.
 *
 * Objects have no lasting names, which each replica would have to keep. A write reaches the objects that it needs by steps from the root, in
 * the state before its changes. The root has the number 0, and each step gives the next number.
 */
import type { Collection, Containers } from './containers.ts'
import { bytesOf, valueOfTokens } from './graph.ts'

/** A step has three items: its kind, the number of a container, and one of these. */
export const Step = {
  /** A key that is no object, or the index in an array. */
  key: 0,
  /** The number of an object that is a key of a map. */
  objectKey: 1,
  /** The position of a key in a map or a set. The step leads to that key. */
  position: 2,
} as const

/** An operation has four items: its kind, an object, and two of these. */
export const Operation = {
  /** A key and its value. */
  set: 0,
  /** A key. */
  delete: 1,
  clear: 2,
  /** `[start, count]`, and the new items of an array. */
  splice: 3,
  /** The former indexes of an array's items, as runs: a first index and a count, which is negative for falling indexes. */
  reorder: 4,
  /** The time of a date. */
  time: 5,
  /** An offset, and the bytes from there on. */
  bytes: 6,
} as const

/**
 * @param operations the tokens of one array, whose external objects have the numbers of `steps`. With `areTrees` it is that array itself,
 *   with a number for each changed object. Its values then become part of the state without a further copy
 */
export type Changes = readonly [steps: readonly unknown[], operations: readonly unknown[], areTrees?: true]

/** @throws {Error} if the state lacks an object, so that it differs from that of the primary. It is unchanged then */
export function applyChanges(containers: Containers, root: object, [steps, logged, areTrees]: Changes): void {
  const objects = follow(containers, root, steps)
  const operations = areTrees ? logged : (valueOfTokens(logged, objects) as readonly unknown[])
  for (let i = 0; i < operations.length; i += 4) {
    const target = areTrees ? objects[operations[i + 1] as number] : operations[i + 1]
    perform(containers, operations[i] as number, target as object, operations[i + 2], operations[i + 3])
  }
}

export function perform(containers: Containers, kind: number, target: object, first: unknown, second: unknown): void {
  if (kind === Operation.set) containers.set(target, first, second)
  else if (kind === Operation.delete) containers.delete(target, first)
  else if (kind === Operation.clear)
    for (const key of [...containers.keysOf(target as Collection)]) containers.delete(target, key)
  else if (kind === Operation.time) containers.setTime(target as Date, first as number)
  else if (kind === Operation.bytes) containers.setBytes(bytesOf(target), first as number, second as Uint8Array)
  else if (kind === Operation.reorder) reorder(containers, target as unknown[], first as readonly number[])
  else {
    const [start, count] = first as readonly [number, number]
    containers.splice(target as unknown[], start, count, second as readonly unknown[])
  }
}

/** The runs of `Operation.reorder`. An array that was nearly in order has few. */
export function runsOf(indexes: readonly number[]): number[] {
  const runs: number[] = []
  for (let start = 0, end = 1; start < indexes.length; start = end++) {
    const step = indexes[end] === indexes[start]! - 1 ? -1 : 1
    while (indexes[end] === indexes[end - 1]! + step) end++
    runs.push(indexes[start]!, step * (end - start))
  }
  return runs
}

function reorder(containers: Containers, array: unknown[], runs: readonly number[]): void {
  const items: unknown[] = []
  for (let run = 0; run < runs.length; run += 2) {
    const [first, count] = [runs[run]!, runs[run + 1]!]
    for (let i = 0; i < Math.abs(count); i++) items.push(containers.at(array, first + i * Math.sign(count)))
  }
  containers.splice(array, 0, items.length, items)
}

/** @returns the objects by their numbers */
function follow(containers: Containers, root: object, steps: readonly unknown[]): readonly object[] {
  const objects = [root]
  let listed: Map<object, Listed> | null = null
  for (let i = 0; i < steps.length; i += 3) {
    const kind = steps[i]
    const container = objects[steps[i + 1] as number]!
    const detail = steps[i + 2]
    let reached: unknown
    if (kind === Step.position) {
      listed ??= new Map()
      reached = keyAt(containers, listed, container, detail as number)
    } else if (Array.isArray(container)) reached = containers.at(container, detail as number)
    else reached = containers.get(container, kind === Step.key ? detail : objects[detail as number])
    if (typeof reached !== 'object' || reached === null)
      throw new Error("the state of this replica differs from the primary's")
    objects.push(reached)
  }
  return objects
}

/** The keys of a collection that have been passed. */
interface Listed {
  readonly keys: unknown[]
  readonly rest: Iterator<unknown>
}

function keyAt(containers: Containers, listed: Map<object, Listed>, collection: object, position: number): unknown {
  const { keys, rest } = listed.getOrInsertComputed(collection, () => ({
    keys: [],
    rest: containers.keysOf(collection as Collection),
  }))
  while (keys.length <= position) keys.push(rest.next().value)
  return keys[position]
}
