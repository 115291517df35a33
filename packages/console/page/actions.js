// The buttons with which an operator acts on runs and jobs.
import { html } from './html.js'
import { refetch } from './parts.js'

/** @import { Progress } from '@troupe/workflows/internal' */

/** The latest action. @type {{ place: string, title: string, text: string, isError: boolean, stop: AbortController | null } | null} */
let latest = null

/**
 * A button for an action. Only one action runs at a time.
 *
 * @param {string} title
 * @param {{ kind: string, name: string, action: string } & Record<string, unknown>} request
 * @param {() => object | null} prepare asks the user, and returns further fields of the request; null to do nothing
 * @param {() => void} draw
 */
export function actionButton(title, request, prepare, draw) {
  const onClick = () => {
    // A browser reports half a date as an empty field, which would select everything.
    const unfinished = /** @type {HTMLInputElement | null} */ (document.querySelector('main input:invalid'))
    if (request.filter !== undefined && unfinished !== null) return void unfinished.reportValidity()
    const fields = prepare()
    if (fields !== null) void perform(title, { ...request, ...fields }, draw)
  }
  return html`<button type="button" ?disabled=${latest?.stop != null} @click=${onClick}>${title}</button>`
}

/** A `prepare` that asks for a confirmation. @param {string} question */
export function confirmed(question) {
  return () => (confirm(question) ? {} : null)
}

/** The progress or the result of the latest action on a part. @param {{ kind: string, name: string }} part */
export function actionStatus({ kind, name }) {
  const shown = latest?.place === `${kind} ${name}` ? latest : null
  const stop =
    shown?.stop == null ? null : html`<button type="button" @click=${() => shown.stop?.abort()}>Stop</button>`
  return html`<p role="status" class=${shown?.isError ? 'error' : ''}>${shown && `${shown.title}: ${shown.text}`} ${stop}</p>`
}

/** @param {string} title @param {{ kind: string, name: string }} request @param {() => void} draw */
async function perform(title, request, draw) {
  const stop = new AbortController()
  const state = { place: `${request.kind} ${request.name}`, title, text: 'starting…', isError: false, stop }
  latest = state
  draw()
  try {
    const headers = { 'content-type': 'application/json' }
    const response = await fetch('part', {
      method: 'POST',
      headers,
      body: JSON.stringify(request),
      signal: stop.signal,
    })
    if (!response.ok || response.body === null) throw new Error((await response.json()).error)
    let isDone = false
    for await (const event of eventsOf(response.body)) {
      if (event.error !== undefined) throw new Error(event.error)
      isDone = event.isDone === true
      Object.assign(state, { text: textOf(event.progress, isDone), isError: event.progress.failed > 0 })
      draw()
    }
    if (!isDone) throw new Error('the connection was lost, which has ended the action')
  } catch (error) {
    const text = stop.signal.aborted ? `${state.text} stopped.` : /** @type {Error} */ (error).message
    Object.assign(state, { text, isError: true })
  }
  latest = { ...state, stop: null }
  refetch()
  draw()
}

/** @param {Progress} progress @param {boolean} isDone */
function textOf({ done, changed, failed, error }, isDone) {
  const counts = `${changed} changed, ${done - changed - failed} unchanged, ${failed} failed${isDone ? '.' : '…'}`
  return error === null ? counts : `${counts} The first error: ${error}`
}

/**
 * `EventSource` cannot send a POST. The console writes each event on one line.
 *
 * @param {ReadableStream<Uint8Array>} body
 * @returns {AsyncGenerator<{ progress: Progress, isDone?: true, error?: string }>}
 */
async function* eventsOf(body) {
  const reader = body.getReader()
  const decoder = new TextDecoder()
  let rest = ''
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (rest + decoder.decode(chunk.value, { stream: true })).split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) if (line.startsWith('data: ')) yield JSON.parse(line.slice('data: '.length))
  }
}
