/** A page that says goodbye in one listener of `pagehide`, and tells something in the others. */
import { protocol } from 'troupe'
import { createSystem } from 'troupe/client'
import { browserTransport } from 'troupe/transport-ws/browser'

const Diary = protocol<{ note: (text: string) => void }>('diary')
const seeds = [new URLSearchParams(location.search).get('server') ?? '']
const system = await createSystem({ name: 'tab', transport: browserTransport(), seeds })
const diary = await system.find(Diary)
addEventListener('pagehide', () => diary.tell('note', 'before'))
addEventListener('pagehide', () => void system.stop())
addEventListener('pagehide', () => diary.tell('note', 'after'))
document.title = 'ready'
