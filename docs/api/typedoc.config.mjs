// `npm run docs:api` writes the API reference into dist/ as Markdown, one page for each entry point. The site includes these pages.
// This folder has a TypeScript of its own, as typedoc cannot use version 7.
import { spawnSync } from 'node:child_process'
import { posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Converter, normalizePath, ReflectionKind, Renderer } from 'typedoc'
import { entryPoints } from '../../scripts/manual/manual.mjs'

const root = new URL('../../', import.meta.url)
const groups = entryPoints()
const entries = groups.flatMap((group) => group.entries)
const fileOf = ({ source }) => normalizePath(fileURLToPath(new URL(source, root)))
const hasOrigin = spawnSync('git', ['remote', 'get-url', 'origin'], { cwd: root }).status === 0

export default {
  name: 'Troupe',
  // A name is described on the page of the first entry point that exports it. The others link that page.
  entryPoints: entries.map(fileOf),
  sortEntryPoints: false,
  tsconfig: fileURLToPath(new URL('tsconfig.json', import.meta.url)),
  // Its TypeScript does not know all of Node 26. `npm run typecheck` checks the sources.
  skipErrorChecking: true,
  out: 'dist',
  readme: 'none',
  // TypeDoc links the sources at the remote `origin`, and warns if there is none.
  disableSources: !hasOrigin,
  excludeInternal: true,
  excludePrivate: true,
  // Otherwise each error class repeats the members of `Error`.
  excludeExternals: true,
  // Comments name errors that their file does not import: those stay plain text.
  validation: { invalidLink: false },
  preservedTypeAnnotationTags: ['@throws'],
  groupOrder: ['Functions', 'Variables', 'Classes', 'Interfaces', 'Type Aliases', 'Constructors', 'Properties', '*'],

  plugin: ['typedoc-plugin-markdown', nameModules, omitBrands, nameThrownErrors, finishPages],
  router: 'module',
  entryFileName: 'index',
  hidePageHeader: true,
  hideBreadcrumbs: true,
  useCodeBlocks: true,
  expandParameters: true,
  useCustomAnchors: true,
  sanitizeComments: true,
  parametersFormat: 'table',
  propertiesFormat: 'table',
  interfacePropertiesFormat: 'table',
  classPropertiesFormat: 'table',
  typeAliasPropertiesFormat: 'table',
  typeDeclarationFormat: 'table',
  propertyMembersFormat: 'table',
  tableColumnSettings: {
    hideInherited: true,
    hideModifiers: true,
    hideOverrides: true,
    hideSources: true,
    hideDefaults: true,
  },
}

/** Modules have the names of their entries, not of their folders. */
function nameModules(app) {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, (context) => {
    for (const module of context.project.children) {
      const file = context.getSymbolFromReflection(module).valueDeclaration.fileName
      module.name = entries.find((entry) => fileOf(entry) === normalizePath(file)).name
    }
  })
}

/** Each error class has these two members, which only serve `instanceof`. */
function omitBrands(app) {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const member of project.getReflectionsByKind(ReflectionKind.ClassMember))
      if (member.flags.isStatic && ['brand', '[hasInstance]'].includes(member.name)) project.removeReflection(member)
  })
}

/** The Markdown theme prints only the text of `@throws {SomeError} text`. */
function nameThrownErrors(app) {
  app.converter.on(Converter.EVENT_RESOLVE_END, ({ project }) => {
    for (const { comment } of Object.values(project.reflections))
      for (const tag of comment?.getTags('@throws') ?? []) {
        if (tag.typeAnnotation === undefined) continue
        tag.content.unshift(
          { kind: 'code', text: `\`${tag.typeAnnotation.replace(/^\{|\}$/g, '')}\`` },
          { kind: 'text', text: ' ' },
        )
        tag.typeAnnotation = undefined
      }
  })
}

function finishPages(app) {
  app.renderer.on(Renderer.EVENT_END_PAGE, (page) => {
    if (page.model.isProject()) page.contents = indexPage()
    else page.contents = condensed(page.contents).replace(/^# .+\n/, (title) => `${title}\n${introOf(page)}\n`)
  })
}

function indexPage() {
  const tables = groups.map(({ title, entries }) => {
    const rows = entries.map(({ name, about }) => `| [\`${name}\`](${name}.md) | ${relinked(about, 'index.md')} |\n`)
    return `## ${title}\n\n| entry point | contains |\n| --- | --- |\n${rows.join('')}`
  })
  const intro =
    'Each entry point has a page with the signatures of all its exports. ' +
    'The [manual](../README.md) has the rules and limits behind them.\n'
  return ['# API\n', intro, ...tables].join('\n')
}

/** Says what the entry point is for, and links its functions and classes. */
function introOf({ model, url, contents }) {
  const entry = entries.find(({ name }) => name === model.name)
  if (entry === undefined) return ''
  const lists = ['Functions', 'Classes'].flatMap((group) => {
    const section = contents.split(/^## /m).find((text) => text.startsWith(group)) ?? ''
    const links = [...section.matchAll(/^### (.+?)(?:\(\))? \{(#.+)\}$/gm)].map(([, name, to]) => `[${name}](${to})`)
    return links.length < 2 ? [] : [`**${group}:** ${links.join(', ')}`]
  })
  return [`${relinked(entry.about, url)}.`, ...lists].join('\n\n')
}

function condensed(contents) {
  return (
    contents
      // The signature above says the same.
      .replace(/^#+ Type Parameters\n\n\| Type Parameter \|\n(?:\|.+\n)+\n?/gm, '')
      .replace(/^#+ Returns\n\n`\w+`(?:\\<`\w+`\\>)?\n\n(?=#|\*\*\*)/gm, '')
      .replace(/^#+ (?:Overrides|Implementation of|Inherited from)\n\n[[`](?!``).+\n\n?/gm, '')
      .replace(/^#+ (?:Constructors|Methods|Accessors|Get Signature)\n\n/gm, '')
      // An empty description needs no dash.
      .replace(/(?<=\|) - \|$/gm, ' |')
      // Only names stay headings. Words such as "Parameters" would take the anchors of members.
      .replace(/^#{4,6} ((?:(?!\{#).)+)$/gm, '$1 {.label}')
      .replace(/^##### /gm, '#### ')
  )
}

/** Rewrites the links of a text of docs/ for a page of the reference, which lies in api/ on the site. */
function relinked(text, page) {
  return text.replaceAll('](', `](${posix.relative(posix.dirname(`/api/${page}`), '/')}/`)
}
