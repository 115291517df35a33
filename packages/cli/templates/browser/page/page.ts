import { createSystem } from 'troupe/client'
import { entities } from 'troupe/data/client'
import { browserTransport } from 'troupe/transport-ws/browser'
import { Board, type Note } from '../src/messages.ts'

const key = await (await fetch('/me')).text()
const system = await createSystem({
  name: 'page',
  transport: browserTransport(),
  seeds: [`${location.origin.replace('http', 'ws')}/troupe`],
})
const board = entities(system, Board).get(key)

const [form, input, output, list] = ['form', 'input', 'output', 'ul'].map((name) => document.querySelector(name)!)
// Emits after each change, from any tab.
board.follow('notes').subscribe({
  next: (notes) => {
    const items = notes.map(({ text }) => Object.assign(document.createElement('li'), { textContent: text }))
    list!.replaceChildren(...items)
  },
  error: (error) => output!.replaceChildren(String(error)),
})

let written = 0
form!.addEventListener('submit', (event) => {
  event.preventDefault()
  const field = input as HTMLInputElement
  void save({ id: `${system.uid}-${++written}`, text: field.value })
  field.value = ''
})

/** Retries until the note is saved. Its id prevents duplicates. */
async function save(note: Note): Promise<void> {
  output!.textContent = 'saving …'
  try {
    await board.ask('write', note)
    output!.textContent = ''
  } catch (error) {
    const { outcome } = error as { readonly outcome?: string }
    if (outcome === 'unknown' || outcome === 'not-sent') return save(note)
    output!.textContent = String(error)
  }
}

addEventListener('pagehide', () => void system.stop())
// A page from the back/forward cache has a stopped system.
addEventListener('pageshow', ({ persisted }) => persisted && location.reload())
// The page is out of date: a deploy is incompatible with it, or the visitor is another one.
system.events.subscribe((event) => event.type === 'link-refused' && event.code === 'quarantined' && location.reload())
