import { pathToFileURL } from 'node:url'
import { format } from 'node:util'

let last: Promise<unknown> = Promise.resolve()

/**
 * Runs a program in this thread and returns what it has printed by `console.log` when its top level is done. A process
 * for each would load Node, tsx and the packages anew: 0.6 s of CPU. One at a time, because there is one console, and
 * once per file and thread, as modules run once.
 *
 * @throws what the program throws at its top level
 */
export function printed(file: string): Promise<string> {
  const mine = last.then(() => capture(() => import(pathToFileURL(file).href)))
  last = mine.catch(() => {})
  return mine
}

async function capture(run: () => Promise<unknown>): Promise<string> {
  const { log, warn, error } = console
  let text = ''
  console.log = (...values: unknown[]) => {
    text += `${format(...values)}\n`
  }
  // Some programs show a failure, and their nodes log it.
  console.warn = console.error = () => {}
  try {
    await run()
  } finally {
    Object.assign(console, { log, warn, error })
  }
  return text
}
