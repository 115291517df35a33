// A step of both builds. A bundler leaves files behind that a module reads at run time, so the built console contains its files.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

const root = resolve(import.meta.dirname, '../..')

/**
 * Replaces the output of packages/console/src/files.ts by a module that returns the same without reading a file.
 *
 * @param folder the built console
 */
export function embedConsole(folder) {
  const textOf = (...path) => readFileSync(join(root, ...path), 'utf8').replaceAll('\r\n', '\n')
  const page = join('packages', 'console', 'page')
  const names = readdirSync(join(root, page)).filter((name) => /\.(?:html|css|js|svg)$/.test(name))
  const files = {
    manual: textOf('docs', 'errors.md'),
    page: {
      ...Object.fromEntries(names.map((name) => [name, textOf(page, name)])),
      'lit-html.js': textOf('node_modules', 'lit-html', 'lit-html.js'),
    },
  }
  const { version } = JSON.parse(textOf('packages', 'console', 'package.json'))
  const lines = [
    `export const VERSION = ${JSON.stringify(version)}`,
    `const FILES = ${JSON.stringify(files, null, 2)}`,
    'export const files = () => FILES',
  ]
  writeFileSync(join(folder, 'files.js'), `${lines.join('\n')}\n`)
}
