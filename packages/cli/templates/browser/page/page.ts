import { createSystem } from 'troupe/client'
import { entities } from 'troupe/data/client'
import { browserTransport } from 'troupe/transport-ws/browser'
import { Board, type Note } from '../src/messages.ts'

// The server answers with the key of this visitor's board, and sets the cookie that admits the WebSocket.
const me = await fetch('/me')
const key = await me.text()
const system = await createSystem({
  name: 'page',
  transport: browserTransport(),
  seeds: [`${location.origin.replace('http', 'ws')}/troupe`],
})
const board = entities(system, Board).get(key)

const form = document.querySelector('form')!
const input = document.querySelector('input')!
const output = document.querySelector('output')!
const list = document.querySelector('ul')!

// Emits after each change, from any tab.
board.follow('notes').subscribe({
  next: (notes) => list.replaceChildren(...notes.map(itemOf)),
  error: (error) => output.replaceChildren(String(error)),
})

function itemOf(note: Note): HTMLLIElement {
  const item = document.createElement('li')
  item.textContent = note.text
  return item
}

let written = 0
form.addEventListener('submit', (event) => {
  event.preventDefault()
  written++
  void save({ id: `${system.uid}-${written}`, text: input.value })
  input.value = ''
})

/** Retries until the note is saved. Its id prevents duplicates. */
async function save(note: Note): Promise<void> {
  output.textContent = 'saving …'
  try {
    await board.ask('write', note)
    output.textContent = ''
  } catch (error) {
    const { outcome } = error as { readonly outcome?: string }
    if (outcome === 'unknown' || outcome === 'not-sent') return save(note)
    output.textContent = String(error)
  }
}

addEventListener('pagehide', () => void system.stop())
addEventListener('pageshow', (event) => {
  // A page from the back/forward cache has a stopped system.
  if (event.persisted) location.reload()
})
system.events.subscribe((event) => {
  // The page is out of date: a deploy is incompatible with it, or the visitor is another one.
  if (event.type === 'link-refused' && event.code === 'quarantined') location.reload()
})
