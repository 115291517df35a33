// Shared by the pages that show one kind of status part.
import { query } from './connection.js'
import { html } from './html.js'

/** @import { ClusterView } from '../src/cluster-view.ts' */

/** An answer is fetched again after this time, in ms. */
const STALE_MS = 2_000

/** The latest answer for each place on a page. @type {Map<string, { path: string, answer: unknown, askedMs: number }>} */
const answers = new Map()

/**
 * The names of the parts of a kind, as links to a page.
 *
 * @param {ClusterView} view @param {string} kind @param {string} page @param {URLSearchParams} search
 * @returns the chosen name; undefined if there is none
 */
export function typeTabs({ nodes }, kind, page, search) {
  const names = [
    ...new Set(nodes.flatMap(({ parts }) => parts.flatMap((part) => (part.kind === kind ? part.name : [])))),
  ].sort()
  const name = search.get('name') ?? names[0]
  const links = names.map(
    (one) => html`<a href="#${page}?${new URLSearchParams({ name: one })}" aria-current=${one === name}>${one}</a>`,
  )
  return { name, tabs: html`<nav class="sorts" aria-label="Names">${links}</nav>` }
}

/** Makes all answers stale, because an action has changed the data. */
export function refetch() {
  for (const answer of answers.values()) if (answer.askedMs !== Infinity) answer.askedMs = -Infinity
}

/**
 * Shows the answer of a part to a query, and keeps it fresh while the page is drawn.
 *
 * @template T
 * @param {string} place one answer is kept for each
 * @param {Record<string, string>} search `kind`, `name`, and the part's own fields
 * @param {() => void} draw
 * @param {(answer: T) => unknown} show
 */
export function fetched(place, search, draw, show) {
  const path = `part?${new URLSearchParams(search)}`
  const known = answers.get(place)
  const latest = known?.path === path ? known : { path, answer: null, askedMs: -Infinity }
  answers.set(place, latest)
  if (performance.now() - latest.askedMs > STALE_MS) {
    // No further request until this one has ended: a browser has few connections.
    latest.askedMs = Infinity
    void query(path).then(({ status, body }) => {
      Object.assign(latest, { answer: { isOk: status === 200, body }, askedMs: performance.now() })
      draw()
    })
  }
  const answer = /** @type {{ isOk: boolean, body: T & { error: string } } | null} */ (latest.answer)
  if (answer === null) return html`<p class="dim">Loading…</p>`
  return answer.isOk ? show(answer.body) : html`<p class="error">${answer.body.error}</p>`
}
