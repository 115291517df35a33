// Reads from a checkout. The build replaces this module by one that contains the files (scripts/build/embed-console.mjs), so that a
// bundled server has them too.
import { existsSync, readdirSync, readFileSync } from 'node:fs'

/** The files that the console needs at run time. */
export interface Files {
  /** The page errors.md of the manual. */
  readonly manual: string
  /** The files of the dashboard, by name. */
  readonly page: Readonly<Record<string, string>>
}

/** The version of Troupe. Only a build has a number. */
export const VERSION: string = 'source'

let read: Files | undefined

export function files(): Files {
  read ??= readFiles()
  return read
}

function readFiles(): Files {
  const at = (path: string): URL => new URL(path, import.meta.url)
  // A checkout may have CRLF.
  const textOf = (file: URL): string => readFileSync(file, 'utf8').replaceAll('\r\n', '\n')
  const names = readdirSync(at('../page')).filter((name) => /\.(?:html|css|js|svg)$/.test(name))
  // Node resolves another file of that package, in a folder below.
  const library = new URL('../lit-html.js', import.meta.resolve('lit-html'))
  return {
    manual: textOf(at(existsSync(at('../docs')) ? '../docs/errors.md' : '../../../docs/errors.md')),
    page: {
      ...Object.fromEntries(names.map((name) => [name, textOf(at(`../page/${name}`))])),
      'lit-html.js': textOf(library),
    },
  }
}
