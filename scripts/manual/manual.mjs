// The contents of the manual. docs/README.md is their only source: the site's sidebar and llms.txt are made from it.
import { existsSync, readdirSync, readFileSync } from 'node:fs'

const root = new URL('../..', import.meta.url)
const read = (file) => readFileSync(new URL(file, root), 'utf8').replaceAll('\r\n', '\n')

/** @returns the sections with their pages, whose paths start in docs/ */
export function contents() {
  const [, ...sections] = read('docs/README.md').split(/^## /m)
  return sections.map((section) => ({
    title: section.slice(0, section.indexOf('\n')),
    pages: [...section.matchAll(/^- \[(.+?)\]\((.+?)\): (.+)$/gm)].map(([, title, path, about]) => ({
      title,
      path,
      about,
    })),
  }))
}

/** @returns the public entry points in the groups of docs/reference.md, each with its description and its source file */
export function entryPoints() {
  const { exports } = JSON.parse(read('package.json'))
  const [, ...groups] = /^## Entry points$(.+?)^## /ms.exec(read('docs/reference.md'))[1].split(/^### /m)
  return groups.map((group) => ({
    title: group.slice(0, group.indexOf('\n')),
    entries: [...group.matchAll(/^\| `(troupe(.*?))` \| (.+) \|$/gm)].map(([, name, path, about]) => ({
      name,
      about,
      source: exports[`.${path}`]?.['@troupe/source'],
    })),
  }))
}

/** @returns the main file of each example by its name: `examples/NAME.ts` for a program, `examples/NAME/main.ts` for an application */
export function examples() {
  const found = readdirSync(new URL('examples', root)).flatMap((name) => {
    if (/^[^.]+\.ts$/.test(name)) return [[name.slice(0, -3), `examples/${name}`]]
    const main = `examples/${name}/main.ts`
    return !name.startsWith('.') && existsSync(new URL(main, root)) ? [[name, main]] : []
  })
  return new Map(found.sort())
}

/** @returns for each page that only says where it has moved, its path in docs/ and the link to its successor */
export function movedPages() {
  const paths = ['', 'concepts/', 'guides/', 'operate/'].flatMap((folder) =>
    readdirSync(new URL(`docs/${folder}`, root)).map((name) => `${folder}${name}`),
  )
  return paths
    .filter((path) => path.endsWith('.md'))
    .flatMap((path) => {
      const link = /^# Moved\n\n.*This page has moved to \[.+\]\((.+)\)\.\n$/.exec(read(`docs/${path}`))?.[1]
      return link === undefined ? [] : [{ path, link }]
    })
}

/** @returns for each former section of a page, its anchor and the link to its successor. They stand in items of a list. */
export function movedSections(path) {
  const items = read(`docs/${path}`).matchAll(/^- ((?:<a id="[^"]+"><\/a>)+)\[.+\]\((.+)\)$/gm)
  return [...items].flatMap(([, tags, link]) => tags.match(/(?<=id=")[^"]+/g).map((anchor) => ({ anchor, link })))
}

/** The anchor of a heading, as GitHub makes it. */
export function anchorOf(heading) {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replace(/\s/g, '-')
}

/**
 * An index of the manual for language models, in the format of llmstxt.org.
 *
 * @param folder the path from the index to the pages
 */
export function llmsTxt(folder) {
  const [, summary] = read('docs/README.md').split('\n\n')
  const sections = contents().map(({ title, pages }) => {
    const links = pages.map((page) => `- [${page.title}](${folder}${page.path}): ${page.about}\n`)
    return `## ${title}\n\n${links.join('')}`
  })
  const advice = 'Each guide is a complete, tested program. Read the guide for your task before you write code.\n'
  return [`# Troupe\n\n> ${summary.replaceAll('\n', ' ')}\n`, advice, ...sections].join('\n')
}
