import { type Entity, entity } from 'troupe/data'
import { Board, type Note } from './messages.ts'

const MAX_NOTES = 100

interface BoardState {
  notes: Note[]
}

/** Keeps the latest notes. There is one board for each key. */
export const board: Entity<Board> = entity(Board, (ctx) => {
  // Troupe saves the changes of the state before it sends a handler's reply.
  const state = ctx.state<BoardState>({ notes: [] })
  return {
    write: (note) => {
      // A page may send anything, so the types prove nothing here.
      const id = String(note?.id).slice(0, 100)
      const text = String(note?.text).slice(0, 1_000)
      // A page repeats a note if the reply was lost.
      if (state.notes.some((known) => known.id === id)) return
      state.notes = [...state.notes, { id, text }].slice(-MAX_NOTES)
    },
    notes: () => state.notes,
  }
})
