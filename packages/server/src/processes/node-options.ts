import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'

/** Options with which a child would run the parent's program, take its debugger's port, or read the settings of a deployment. */
const PARENT_ONLY =
  /^(-e|-p|-pe|--eval|--env-file[\w-]*|--print|--input-type|--inspect[\w-]*|--test[\w-]*|--watch[\w-]*)(=|$)/
const LOADER = /(^|\s)--(import|loader|experimental-loader)\b/

/** The Node options of this process that a child needs, and tsx if nothing else can load its module. */
export function nodeOptionsFor(module: string, own: readonly string[] = process.execArgv): readonly string[] {
  // A word without a dash is the value of the option before it.
  const isKept = (word: string, i: number): boolean =>
    !PARENT_ONLY.test(word.startsWith('-') ? word : (own[i - 1] ?? ''))
  const options = own.filter(isKept)
  const canLoad =
    !/\.[cm]?tsx?$/.test(module) ||
    Boolean(Reflect.get(process.features, 'typescript')) ||
    [...options, process.env.NODE_OPTIONS ?? ''].some((option) => LOADER.test(option))
  return canLoad ? options : [...options, ...tsxFor(module)]
}

function tsxFor(module: string): readonly string[] {
  try {
    return ['--import', pathToFileURL(createRequire(module).resolve('tsx')).href]
  } catch {
    // The child then fails with Node's error about the file extension.
    return []
  }
}
