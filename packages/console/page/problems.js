import { query } from './connection.js'
import { actorName, count, shortName, time } from './format.js'
import { html } from './html.js'

/** @import { ClusterView } from '../src/cluster-view.ts' */
/** @import { NodeReport, Problem } from '../src/report.ts' */

/** Failures of one kind, wherever they happened. @typedef {(Problem & { readonly node: NodeReport })[]} Group */

const MAX_PLACES = 5
/** The advice of the manual, by code. @type {Map<string, string>} */
const advice = new Map()
/** The open stacks and advice, by key: rows change their places. @type {Set<string>} */
const open = new Set()

/** Groups equal problems of all nodes and actors. @param {ClusterView} view @param {(problem: Problem) => boolean} [isWanted] */
export function groupsOf({ nodes }, isWanted = () => true) {
  const every = nodes.flatMap((node) => node.problems.map((problem) => ({ ...problem, node })))
  // A node sends each stack once, with the latest problem that has it.
  const stacks = new Map()
  const all = every.flatMap((problem) => {
    const key = `${problem.node.uid} ${keyOf(problem)}`
    if (problem.stack !== undefined) stacks.set(key, problem.stack)
    return isWanted(problem) ? [{ ...problem, stack: stacks.get(key) }] : []
  })
  all.sort((a, b) => b.lastMs - a.lastMs)
  /** @type {Map<string, Group>} */
  const groups = new Map()
  for (const problem of all) {
    const key = keyOf(problem)
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [problem])
    else group.push(problem)
  }
  return [...groups.values()]
}

/** @param {Problem} problem */
function keyOf({ type, code, text, message }) {
  return JSON.stringify([type, code, text, message])
}

/** @param {ClusterView} view @param {URLSearchParams} _query @param {() => void} draw */
export function problemsPage(view, _query, draw) {
  const groups = groupsOf(view)
  if (groups.length === 0) return html`<section><p class="notice">No failures and no dead letters.</p></section>`
  return html`<section><h2>Failures and dead letters</h2>${problemList(groups, draw)}</section>`
}

/** @param {readonly Group[]} groups @param {() => void} draw */
export function problemList(groups, draw) {
  return html`<ul class="problems">${groups.map((group) => row(group, draw))}</ul>`
}

/** @param {Group} group @param {() => void} draw */
function row(group, draw) {
  const latest = /** @type {Group[number]} */ (group[0])
  const { type, code, text, message, stack, lastMs } = latest
  const times = group.reduce((sum, problem) => sum + problem.count, 0)
  const more = group.length - MAX_PLACES
  const help = html`<p class="advice">${advice.get(code) ?? 'Loading…'}</p>`
  return html`<li>
    <span class="badge">${count(times)}</span>
    <div>
      <b>${text}</b>
      <p class="dim">${type}${message === undefined ? null : html` while handling “<bdi>${message}</bdi>”`}, last at ${time(lastMs)}</p>
      <p>${group.slice(0, MAX_PLACES).map(place)}${more > 0 ? html`<span class="dim">and ${more} more</span>` : null}</p>
      ${stack === undefined ? null : disclosure('Stack', latest, html`<pre class="stack" tabindex="0">${stack}</pre>`, draw)}
      ${code === '' ? null : disclosure('What to do', latest, help, () => void explain(code, draw))}
    </div>
  </li>`
}

/** @param {Group[number]} problem */
function place({ node, subject, label }) {
  const [, name, key] = /^\/entities\/([^/]+)\/(.*)$/s.exec(subject) ?? []
  const actor = `#actors?${new URLSearchParams({ node: node.uid, at: node.uid, path: subject })}`
  const link =
    name !== undefined && key !== undefined
      ? html`${name} <a href=${entityLink(name, key)}>${key}</a>`
      : subject.startsWith('/')
        ? html`<a href=${actor}>${actorName(subject, label)}</a>`
        : subject
  return html`<span class="place">${link} <span class="dim">on ${shortName(node.name, 16)}</span></span> `
}

/** @param {string} name @param {string} key */
export function entityLink(name, key) {
  return `#entities?${new URLSearchParams({ name, key })}`
}

/** @param {string} title @param {Problem} problem @param {unknown} content @param {() => void} onToggle */
function disclosure(title, problem, content, onToggle) {
  const key = `${title} ${keyOf(problem)}`
  return html`<details .open=${open.has(key)} @toggle=${(/** @type {Event} */ { target }) => {
    if (/** @type {HTMLDetailsElement} */ (target).open) open.add(key)
    else open.delete(key)
    onToggle()
  }}>
    <summary>${title}</summary>
    ${content}
  </details>`
}

/** @param {string} code @param {() => void} draw */
async function explain(code, draw) {
  if (advice.has(code)) return draw()
  /** @type {{ status: number, body: { text: string } | { error: string } }} */
  const { status, body } = await query(`explain?${new URLSearchParams({ code })}`)
  if ('text' in body) advice.set(code, plain(body.text))
  else if (status === 404) advice.set(code, `${code} is not a code of Troupe: it comes from your program or a library.`)
  draw()
}

/** Text of the manual without marks of Markdown: the names of links, and the first two columns of tables. @param {string} text */
function plain(text) {
  return text
    .replace(/\[([^\]]+)\]\([^)]*\)/g, '$1')
    .replace(/^\|.*\n\| *-.*\n/gm, '')
    .replace(/^\| (.*?) \| (.*?) \|.*$/gm, '• $1: $2')
    .replaceAll('`', '')
}
