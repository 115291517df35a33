import type { Piece, Span } from './operations.ts'

/** The positions that a shard owns. */
export class Ownership {
  /** All positions, in order. */
  #pieces: readonly Piece[]
  #spans: readonly Span[] = []

  constructor(spans: readonly Span[]) {
    this.#pieces = [{ from: '', to: null, isOwned: false, transfer: 0 }]
    this.#join()
    for (const span of spans) this.change(span, { isOwned: true })
  }

  get pieces(): readonly Piece[] {
    return this.#pieces
  }

  set pieces(pieces: readonly Piece[]) {
    this.#pieces = pieces
    this.#join()
  }

  /** The owned positions. */
  get spans(): readonly Span[] {
    return this.#spans
  }

  at(position: string): Piece {
    const pieces = this.#pieces
    let low = 0
    // The piece is in low..high.
    for (let high = pieces.length - 1; low < high;) {
      const middle = (low + high + 1) >>> 1
      if (pieces[middle]!.from <= position) low = middle
      else high = middle - 1
    }
    return pieces[low]!
  }

  /** The pieces that overlap a span. */
  in(span: Span): readonly Piece[] {
    return this.#pieces.filter((piece) => overlap(piece, span))
  }

  change(span: Span, change: Partial<Omit<Piece, 'from' | 'to'>>): void {
    const pieces: Piece[] = []
    const add = (piece: Piece): void => {
      const last = pieces.at(-1)
      if (last?.isOwned === piece.isOwned && last.transfer === piece.transfer)
        pieces[pieces.length - 1] = { ...last, to: piece.to }
      else pieces.push(piece)
    }
    for (const piece of this.#pieces) {
      if (!overlap(piece, span)) {
        add(piece)
        continue
      }
      if (piece.from < span.from) add({ ...piece, to: span.from })
      // biome-ignore lint/complexity/useMathMinMax: these are strings
      const from = piece.from < span.from ? span.from : piece.from
      const endsInside = span.to !== null && (piece.to === null || span.to < piece.to)
      add({ ...piece, ...change, from, to: endsInside ? span.to : piece.to })
      if (endsInside) add({ ...piece, from: span.to! })
    }
    this.pieces = pieces
  }

  #join(): void {
    const spans: Span[] = []
    for (const { from, to, isOwned } of this.#pieces) {
      const last = spans.at(-1)
      if (!isOwned) continue
      if (last?.to === from) spans[spans.length - 1] = { from: last.from, to }
      else spans.push({ from, to })
    }
    this.#spans = spans
  }
}

export function isIn({ from, to }: Span, position: string): boolean {
  return from <= position && (to === null || position < to)
}

export function overlap(a: Span, b: Span): boolean {
  return (b.to === null || a.from < b.to) && (a.to === null || b.from < a.to)
}
