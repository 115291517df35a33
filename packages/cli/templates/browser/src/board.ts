import { type Entity, entity } from 'troupe/data'
import { Board, type Note } from './messages.ts'

const MAX_NOTES = 100

/** Keeps the latest notes. There is one board for each key. */
export const board: Entity<Board> = entity(Board, (ctx) => {
  const state = ctx.state({ notes: [] as Note[] })
  return {
    // A page may send anything.
    write: (note) => {
      const { id, text } = { id: String(note?.id).slice(0, 100), text: String(note?.text).slice(0, 1_000) }
      if (state.notes.some((known) => known.id === id)) return
      state.notes = [...state.notes, { id, text }].slice(-MAX_NOTES)
    },
    notes: () => state.notes,
  }
})
