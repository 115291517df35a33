import { pathToFileURL } from 'node:url'
import { format } from 'node:util'

let last: Promise<unknown> = Promise.resolve()

/**
 * Runs a program in this thread, which saves the 0.6 s of CPU time that a process would cost. Programs run one at a time, because they
 * share the console. A file runs only once in a thread, because modules are cached.
 *
 * @returns the output of `console.log`, up to the end of the program's top level
 * @throws what the program throws at its top level
 */
export function printed(file: string): Promise<string> {
  const mine = last.then(() => capture(() => import(pathToFileURL(file).href)))
  // The caller gets the failure. The next program only waits for this one to end.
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
