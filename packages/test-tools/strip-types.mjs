// Module hooks that run TypeScript as Node 22.18 and later do: types become spaces, so stacks need no source maps. tsx costs
// up to a second more CPU time for each test file: it resolves more slowly, and names each closure when it is created.
import { createHash, randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const CACHE = new URL('../../node_modules/.cache/troupe/stripped/', import.meta.url)

const resolved = new Map()

/** Resolves a specifier once for each folder. */
export async function resolve(specifier, context, next) {
  const key = `${context.parentURL?.replace(/[^/]*$/, '')} ${specifier}`
  if (!resolved.has(key)) resolved.set(key, await next(specifier, context))
  return { ...resolved.get(key), shortCircuit: true }
}

export async function load(url, context, next) {
  const file = new URL(url)
  if (file.protocol !== 'file:' || !file.pathname.endsWith('.ts')) return next(url, context)
  const text = readFileSync(file, 'utf8')
  const cached = placeOf(text)
  const source = existsSync(cached) ? readFileSync(cached, 'utf8') : await stripAndKeep(url, text)
  return { format: 'module', source, shortCircuit: true }
}

/** Strips the files that the cache lacks. Otherwise each thread that imports a new file loads TypeScript, for a second. */
export async function fillCache(folder) {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    if (/^(\.|node_modules$|dist$)/.test(entry.name)) continue
    if (entry.isDirectory()) await fillCache(path)
    else if (/(?<!\.d)\.ts$/.test(path)) {
      const text = readFileSync(path, 'utf8')
      // `load` reports the same error, to a test that imports the file.
      if (!existsSync(placeOf(text))) await stripAndKeep(path, text).catch(() => {})
    }
  }
}

function placeOf(text) {
  return new URL(createHash('sha1').update(text).digest('hex'), CACHE)
}

async function stripAndKeep(name, text) {
  const { default: strip } = await import('ts-blank-space')
  const source = strip(text, (node) => {
    throw new SyntaxError(`${name}: Node cannot strip this syntax: ${text.slice(node.pos, node.end).trim()}`)
  })
  // Other threads may read the file at any moment.
  const draft = new URL(randomUUID(), CACHE)
  mkdirSync(CACHE, { recursive: true })
  writeFileSync(draft, source)
  renameSync(draft, placeOf(text))
  return source
}
