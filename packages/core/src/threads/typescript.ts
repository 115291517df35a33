// Lets a thread import TypeScript. Vitest and Jest compile only the modules that they load themselves.

import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'

/** Returns the statements that a thread runs before it imports `module`. */
export function loaderFor(module: string): string {
  if (!/\.[cm]?tsx?$/.test(new URL(module).pathname)) return ''
  const isTested = process.env.VITEST !== undefined || process.env.JEST_WORKER_ID !== undefined
  // A thread inherits Node's type stripping, and a loader such as tsx.
  if (!isTested) return ''
  // Code that a test runner compiles may have enums, which type stripping rejects.
  const tsx = resolve('tsx/package.json', module)
  if (tsx === null) return HOOKS
  const apis = ['cjs', 'esm'].map((format) => new URL(`dist/${format}/api/index.mjs`, tsx))
  return `for (const api of ${JSON.stringify(apis)}) (await import(api)).register();`
}

/** Resolves relative imports as test runners do, and defines `__filename` as those do. Node strips the types. */
const HOOKS = String.raw`
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { fileURLToPath } from 'node:url'

registerHooks({
  resolve(specifier, context, next) {
    if (!specifier.startsWith('.')) return next(specifier, context)
    const completed = ['', '.ts', '.tsx', '.js', '/index.ts', '/index.js'].map((ending) => specifier + ending)
    for (const candidate of [...completed, specifier.replace(/js$/, 'ts')]) {
      try {
        return next(candidate, context)
      } catch {}
    }
    return next(specifier, context)
  },
  load(url, context, next) {
    if (!/^file:.*\.m?ts$/.test(url)) return next(url, context)
    const file = fileURLToPath(url)
    const code = readFileSync(file, 'utf8').replace(/^#!.*/, '')
    const prefix = /\b(const|let|var)\s+__filename\b/.test(code) ? '' : 'const __filename = ' + JSON.stringify(file) + ';'
    return { format: 'module-typescript', source: prefix + code, shortCircuit: true }
  },
});`

/** @returns a URL; null if the package is not installed */
function resolve(specifier: string, from: string): string | null {
  try {
    return pathToFileURL(createRequire(from).resolve(specifier)).href
  } catch {
    return null
  }
}
