// `npm start`: runs the demonstration from a bundle of the sources. A build of the package would take longer than the demonstration,
// and so would a TypeScript loader in each of its processes.
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { build, stop } from 'esbuild'

const root = fileURLToPath(new URL('..', import.meta.url))
const { dependencies, peerDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const PROGRAMS = ['command.ts', 'demo/node-process.ts']
/** These modules read pages and other files beside their sources. */
const READERS = /(console[\\/]src[\\/]files|folder-page|demo-files)\.ts$/

const withSourceUrl = ({ path }) => ({
  contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', () => JSON.stringify(pathToFileURL(path))),
  loader: 'ts',
})

const cache = join(root, 'node_modules/.cache/troupe')
mkdirSync(cache, { recursive: true })
const outdir = mkdtempSync(join(cache, 'demo-'))
process.on('exit', () => rmSync(outdir, { recursive: true, force: true }))
await build({
  entryPoints: PROGRAMS.map((program) => join(root, 'packages/cli/src', program)),
  outdir,
  entryNames: '[name]',
  outExtension: { '.js': '.mjs' },
  bundle: true,
  splitting: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  conditions: ['@troupe/source'],
  external: Object.keys({ ...dependencies, ...peerDependencies }),
  plugins: [{ name: 'source-urls', setup: ({ onLoad }) => onLoad({ filter: READERS }, withSourceUrl) }],
})
await stop()

process.argv.splice(2, 0, 'demo')
await import(pathToFileURL(join(outdir, 'command.mjs')).href)
