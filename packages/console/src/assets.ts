import { readFile } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'

/** A file of the dashboard. */
export interface Asset {
  readonly type: string
  readonly content: Uint8Array
}

const TYPES: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  css: 'text/css; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  svg: 'image/svg+xml',
}
const PAGE = [
  'index.html',
  'style.css',
  'icon.svg',
  'main.js',
  'cluster.js',
  'data.js',
  'actors.js',
  'problems.js',
  'entities.js',
  'format.js',
  'keyspaces.js',
  'request.js',
  'sequence.js',
  'signals.js',
  'trends.js',
]
/** The page loads it as it is, so that nobody has to build anything. */
const LIBRARY = 'lit-html.js'

const read = new Map<string, Promise<Asset>>()

/** @returns null if the dashboard has no such file */
export function assetAt(path: string): Promise<Asset> | null {
  const name = path === '/' ? 'index.html' : path.slice(1)
  if (name !== LIBRARY && !PAGE.includes(name)) return null
  let asset = read.get(name)
  if (asset === undefined) {
    const type = TYPES[name.slice(name.lastIndexOf('.') + 1)]!
    asset = readFile(fileURLToPath(placeOf(name))).then((content) => ({ type, content }))
    read.set(name, asset)
  }
  return asset
}

function placeOf(name: string): URL {
  if (name !== LIBRARY) return new URL(`../page/${name}`, import.meta.url)
  // Node itself gets another file of that package, in a folder below.
  return new URL(import.meta.resolve('lit-html').replace(/\/lit-html\/(?!.*\/lit-html\/).*/, `/lit-html/${name}`))
}
