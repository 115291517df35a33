import { hash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { formatBytes, visible } from '../model/format.ts'
import { pathOfName } from '../names/file-name.ts'
import type { Exchange } from './exchange.ts'
import { afterOf, type EntryJson, entriesOf } from './folder-json.ts'

/** Rows of a page. */
const ROWS = 200
/** Folders with more entries are shown in the order of their names: any other order needs all of them at once. */
const MAX_SORTED = 10_000
/** Ancestors that the heading links. Each link has a whole path, so all of them would take quadratic space. */
const MAX_BREADCRUMBS = 16

type Column = 'name' | 'size' | 'modified'

interface Page {
  readonly entries: readonly EntryJson[]
  readonly column: Column
  readonly isDescending: boolean
  /** The query of the next page. */
  readonly next: string | undefined
  readonly isFirst: boolean
  /** Another order was wanted. */
  readonly isTooLarge: boolean
}

/** Shows a folder to people. */
export async function answerFolderPage(exchange: Exchange): Promise<void> {
  const { name: folder, request, response } = exchange
  const page = await pageOf(exchange)
  const { script, style, policy } = await assets()
  const body = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${escapeHtml(`/${folder}`)}</title>
<style>${style}</style>
<header>
<h1>${breadcrumbs(folder)}</h1>
<button id="create">New folder</button>
<label class="button">Store files<input type="file" id="files" multiple></label>
<p class="health" id="health" hidden></p>
</header>
<main>
${page.entries.length === 0 ? '<p class="empty">Nothing here yet. Drop files anywhere on this page to store them.</p>' : table(page)}
${pages(page)}
</main>
<footer>From a terminal: <code>curl ${request.headers.authorization === undefined ? '' : '-u files '}-T FILE <span id="origin">http://${escapeHtml(request.headers.host ?? '')}</span>${escapeHtml(pathOfName(folder))}</code></footer>
<dialog id="change" aria-labelledby="question">
<form id="form">
<p id="question"></p>
<input id="name" aria-label="New name" autocomplete="off">
<p id="refusal" role="alert"></p>
<button type="button" id="cancel">Cancel</button>
<button class="button" id="confirm"></button>
</form>
</dialog>
<section id="uploads" aria-live="polite" hidden>
<p id="summary"></p>
<progress id="bar"></progress>
<ul id="problems"></ul>
<button id="close">Close</button>
</section>
<script type="module">${script}</script>
</html>
`
  response.writeHead(200, {
    'Content-Type': 'text/html; charset=utf-8',
    'Content-Length': Buffer.byteLength(body),
    // Names come from whoever stored them: the page runs nothing but its own script, whatever they are.
    'Content-Security-Policy': policy,
  })
  response.end(request.method === 'HEAD' ? undefined : body)
}

async function pageOf({ files, name: folder, query }: Exchange): Promise<Page> {
  const wanted = query.get('sort')
  const column = wanted === 'size' || wanted === 'modified' ? wanted : 'name'
  const isDescending = query.get('order') === 'descending'
  if (column !== 'name' || isDescending) {
    const listing = await files.list(folder, { limit: MAX_SORTED })
    if (listing.next === null) {
      const entries = entriesOf(folder, listing).sort(by(column, isDescending))
      const from = Math.max(0, Number(query.get('from')) || 0)
      const isLast = from + ROWS >= entries.length
      const next = isLast ? undefined : `${queryOf(column, isDescending)}&from=${from + ROWS}`
      const isFirst = from === 0
      return { entries: entries.slice(from, from + ROWS), column, isDescending, next, isFirst, isTooLarge: false }
    }
  }
  const after = afterOf(folder, query)
  const listing = await files.list(folder, { after, limit: ROWS })
  const next = listing.next === null ? undefined : `?after=${encodeURIComponent(listing.next.slice(folder.length))}`
  const isTooLarge = column !== 'name' || isDescending
  const entries = entriesOf(folder, listing)
  return { entries, column: 'name', isDescending: false, next, isFirst: after === undefined, isTooLarge }
}

/** Folders have no size, and always come first. */
function by(column: Column, isDescending: boolean): (a: EntryJson, b: EntryJson) => number {
  const keyOf = ({ sizeBytes = 0, folderModified = '', modified = folderModified }: EntryJson): number | string =>
    column === 'size' ? sizeBytes : modified
  return (a, b) => {
    if (a.kind !== b.kind) return a.kind === 'folder' ? -1 : 1
    const isNamed = column === 'name' || keyOf(a) === keyOf(b)
    const isBefore = isNamed ? a.name < b.name : keyOf(a) < keyOf(b)
    return isBefore === isDescending ? 1 : -1
  }
}

function queryOf(column: Column, isDescending: boolean): string {
  return `?sort=${column}&order=${isDescending ? 'descending' : 'ascending'}`
}

function breadcrumbs(folder: string): string {
  const parts = folder.split('/').slice(0, -1)
  const first = Math.max(0, parts.length - MAX_BREADCRUMBS)
  const links = parts.slice(first).map((part, i) => {
    const depth = first + i + 1
    const path = escapeHtml(pathOfName(`${parts.slice(0, depth).join('/')}/`))
    const name = `<bdi>${escapeHtml(part)}</bdi>`
    return depth === parts.length ? name : `<a href="${path}">${name}</a>`
  })
  if (first > 0) links.unshift('…')
  return [parts.length === 0 ? 'Files' : '<a href="/">Files</a>', ...links].join(' <span>/</span> ')
}

function table({ entries, column, isDescending }: Page): string {
  const head = (name: Column, title: string): string => {
    const isSorted = name === column
    const sorted = isSorted ? ` aria-sort="${isDescending ? 'descending' : 'ascending'}"` : ''
    return `<th${sorted}><a href="${escapeHtml(queryOf(name, isSorted && !isDescending))}">${title}</a></th>`
  }
  return `<table>
<thead><tr>${head('name', 'Name')}${head('size', 'Size')}${head('modified', 'Changed')}<th aria-label="Actions"></th></tr></thead>
<tbody>
${entries.map(row).join('\n')}
</tbody>
</table>`
}

const ACTIONS = '<td class="actions"><button value="MOVE">Rename</button><button value="DELETE">Delete</button></td>'

function row({ name, path, kind, sizeBytes, folderModified, modified = folderModified }: EntryJson): string {
  const size = sizeBytes === undefined ? '' : formatBytes(sizeBytes)
  const time =
    modified === undefined ? '' : `<time datetime="${modified}">${modified.slice(0, 16).replace('T', ' ')}</time>`
  return `<tr><td class="${kind}"><a href="${escapeHtml(path)}">${escapeHtml(name)}</a></td><td>${size}</td><td>${time}</td>${ACTIONS}</tr>`
}

function pages({ next, isFirst, isTooLarge, column, isDescending }: Page): string {
  const links = [
    isFirst ? '' : `<a href="${escapeHtml(queryOf(column, isDescending))}">First page</a>`,
    next === undefined ? '' : `<a href="${escapeHtml(next)}" rel="next">Next page</a>`,
    isTooLarge ? `<span>More than ${MAX_SORTED.toLocaleString('en')} entries are sorted by name only.</span>` : '',
  ]
  return links.some((link) => link !== '') ? `<nav class="pages">${links.join('')}</nav>` : ''
}

interface Assets {
  readonly script: string
  readonly style: string
  readonly policy: string
}

let loaded: Promise<Assets> | undefined

/** Script and style stand in the page itself: every other path may be the name of a file. */
function assets(): Promise<Assets> {
  // Browsers turn every line end into LF before they compute the hash.
  const read = async (name: string): Promise<string> =>
    (await readFile(new URL(`./page/${name}`, import.meta.url), 'utf8')).replace(/\r\n?/g, '\n')
  const sourceOf = (text: string): string => `'sha256-${hash('sha256', text, 'base64')}'`
  loaded ??= Promise.all([read('folder.js'), read('folder.css')]).then(([script, style]) => ({
    script,
    style,
    policy: `default-src 'none'; script-src ${sourceOf(script)}; style-src ${sourceOf(style)}; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`,
  }))
  return loaded
}

const ESCAPES: ReadonlyMap<string, string> = new Map([
  ['&', '&amp;'],
  ['<', '&lt;'],
  ['>', '&gt;'],
  ['"', '&quot;'],
  ["'", '&#39;'],
])

function escapeHtml(text: string): string {
  return visible(text).replace(/[&<>"']/g, (character) => ESCAPES.get(character)!)
}
