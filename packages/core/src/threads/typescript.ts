/**
 * Lets a thread import TypeScript. Vitest and Jest compile only the modules that they load themselves, and before Node 22.14 tsx
 * registers itself only in the main thread.
 */
import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'

/** Returns the statements that a thread runs before it imports `module`. */
export function loaderFor(module: string): string {
  if (!/\.[cm]?tsx?$/.test(new URL(module).pathname)) return ''
  const runningTsx = process.execArgv
    .map((argument) => /file:.*\/tsx\/dist\/loader\.mjs$/.exec(argument)?.[0])
    .find(Boolean)
  // Code that a test runner compiles may have enums, or imports without extensions. Node's type stripping rejects both.
  const isTested = process.env.VITEST !== undefined || process.env.JEST_WORKER_ID !== undefined
  if (runningTsx === undefined && !isTested && Reflect.get(process.features, 'typescript')) return ''
  const tsx = resolve('tsx/package.json', runningTsx ?? module)
  if (tsx !== null) {
    const apis = ['cjs', 'esm'].map((format) => new URL(`dist/${format}/api/index.mjs`, tsx))
    return `for (const api of ${JSON.stringify(apis)}) (await import(api)).register();`
  }
  const compiler = isTested ? compilerFor(module) : null
  // Another loader may be in use. Otherwise the import fails with the reason.
  if (compiler === null) return ''
  return `(await import('node:module')).register(${JSON.stringify(moduleUrl(compiler + HOOKS))});`
}

/** A module that is not a file needs no path in a bundle of Troupe. */
export function moduleUrl(source: string): URL {
  return new URL(`data:text/javascript,${encodeURIComponent(source)}`)
}

/** Returns the source of a function `compile`, which uses Vitest's Vite or the project's TypeScript. */
function compilerFor(module: string): string | null {
  const vitest = process.env.VITEST === undefined ? null : resolve('vitest/package.json', module)
  const vite = vitest === null ? null : resolve('vite/package.json', vitest)
  if (vite !== null)
    return `
import * as vite from ${JSON.stringify(new URL('dist/node/index.js', vite))}
const transform = vite.transformWithOxc ?? vite.transformWithEsbuild
const compile = async (source, file) => (await transform(source, file, { target: 'es2022' })).code`
  const typescript = resolve('typescript', module)
  if (typescript === null) return null
  return `
import ts from ${JSON.stringify(typescript)}
const compilerOptions = { module: 'esnext', target: 'es2022' }
const compile = (source, fileName) => ts.transpileModule(source, { fileName, compilerOptions }).outputText`
}

/** Node's module hooks. They resolve relative imports as test runners do, and define `__filename` as those do. */
const HOOKS = String.raw`
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'

export async function resolve(specifier, context, next) {
  if (!specifier.startsWith('.')) return next(specifier, context)
  const completed = ['', '.ts', '.tsx', '.js', '/index.ts', '/index.js'].map((ending) => specifier + ending)
  for (const candidate of [...completed, specifier.replace(/js(x?)$/, 'ts$1')]) {
    try {
      return await next(candidate, context)
    } catch {}
  }
  return next(specifier, context)
}

export async function load(url, context, next) {
  if (!/^file:.*\.m?tsx?$/.test(url)) return next(url, context)
  const file = fileURLToPath(url)
  const code = await compile(readFileSync(file, 'utf8'), file)
  const prefix = /\b__filename\s*=[^=]/.test(code) ? '' : 'const __filename = ' + JSON.stringify(file) + ';'
  return { format: 'module', source: prefix + code, shortCircuit: true }
}`

/** @returns a URL; null if the package is not installed */
function resolve(specifier: string, from: string): string | null {
  try {
    return pathToFileURL(createRequire(from).resolve(specifier)).href
  } catch {
    return null
  }
}
