import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { readTrace, renumbered, type Trace } from './trace.ts'

/** Known results for traces, from `anchors.json` in their folder. */
export interface Anchors {
  readonly traces: Readonly<Record<string, AnchoredTrace>>
}

export interface AnchoredTrace {
  readonly requests: number
  /** Traces that this one joins, each with keys of its own. Without them it has a file. */
  readonly parts?: readonly { readonly trace: string; readonly times?: number }[]
  /** Misses by cache size and policy. */
  readonly sizes: Readonly<Record<string, Readonly<Record<string, number>>>>
}

export function readAnchors(folder: string): Anchors {
  return JSON.parse(readFileSync(join(folder, 'anchors.json'), 'utf8'))
}

export function traceOf(anchors: Anchors, name: string, folder: string): Trace {
  const { parts } = anchors.traces[name]!
  if (parts === undefined) return readTrace(join(folder, `${name}.u32.br`))
  const firstKeyOf = new Map<string, number>()
  const pieces = parts.flatMap(({ trace, times = 1 }) => {
    const { requests, keys } = traceOf(anchors, trace, folder)
    const first = firstKeyOf.getOrInsertComputed(
      trace,
      () => [...firstKeyOf.values()].reduce((a, b) => Math.max(a, b), 0) + keys + 1_000_000,
    )
    return Array.from({ length: times }, () => requests.map((key) => first + key))
  })
  const whole = new Uint32Array(pieces.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const piece of pieces) {
    whole.set(piece, at)
    at += piece.length
  }
  return renumbered(whole)
}
