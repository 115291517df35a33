// `npm run docs:api` makes the API reference from the sources. It has a TypeScript of its own, as typedoc cannot use version 7.
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { Converter, normalizePath } from 'typedoc'

const root = new URL('../../', import.meta.url)
const { exports } = JSON.parse(readFileSync(new URL('package.json', root), 'utf8'))
/** The file of each entry, by the name that users import. */
const entries = Object.entries(exports)
  .filter(([entry]) => !entry.endsWith('/internal'))
  .map(([entry, { '@troupe/source': source }]) => [`troupe${entry.slice(1)}`, fileURLToPath(new URL(source, root))])
const hasOrigin = spawnSync('git', ['remote', 'get-url', 'origin'], { cwd: root }).status === 0

export default {
  name: 'Troupe',
  entryPoints: entries.map(([, file]) => file),
  tsconfig: fileURLToPath(new URL('tsconfig.json', import.meta.url)),
  out: 'dist',
  readme: 'none',
  // On the site, these pages are in the folder api/ of the manual.
  navigationLinks: { Manual: '/' },
  // TypeDoc links the sources at the remote `origin`, and warns if there is none.
  disableSources: !hasOrigin,
  excludeInternal: true,
  excludePrivate: true,
  plugin: [nameModules],
  // Otherwise a name such as Socket.IO becomes a link.
  markdownItOptions: { html: true, linkify: false },
  // Comments name errors that their file does not import: those stay plain text.
  validation: { invalidLink: false },
}

/** Modules have the names of their entries, not of their folders. */
function nameModules(app) {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, (context) => {
    for (const module of context.project.children) {
      const file = context.getSymbolFromReflection(module).valueDeclaration.fileName
      module.name = entries.find(([, source]) => normalizePath(source) === normalizePath(file))[0]
    }
  })
}
