// The contents of the manual. docs/README.md is their only source: the site's sidebar and llms.txt are made from it.
import { existsSync, readdirSync, readFileSync } from 'node:fs'

const root = new URL('../..', import.meta.url)
const read = (file) => readFileSync(new URL(file, root), 'utf8').replaceAll('\r\n', '\n')

/** @returns the sections with their pages, whose paths start in docs/. Each names its `part`; a part without headings is one section. */
export function contents() {
  const [, ...parts] = read('docs/README.md').split(/^## /m)
  return parts.flatMap((part) =>
    part
      .split(/^### /m)
      .map((section) => ({ part: titleOf(part), title: titleOf(section), pages: pagesOf(section) }))
      .filter(({ pages }) => pages.length > 0),
  )
}

function titleOf(section) {
  return section.slice(0, section.indexOf('\n'))
}

function pagesOf(section) {
  return [...section.matchAll(/^- \[(.+?)\]\((.+?)\): (.+)$/gm)].map(([, title, path, about]) => ({
    title,
    path,
    about,
  }))
}

/** @returns the public entry points in the groups of docs/reference.md, each with its description and its source file */
export function entryPoints() {
  const { exports } = JSON.parse(read('package.json'))
  const [, ...groups] = /^## Entry points$(.+?)^## /ms.exec(read('docs/reference.md'))[1].split(/^### /m)
  return groups.map((group) => ({
    title: titleOf(group),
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
  const sections = contents().map(({ part, title, pages }) => {
    const links = pages.map((page) => `- [${page.title}](${folder}${page.path}): ${page.about}\n`)
    return `## ${part === title ? title : `${part}: ${title}`}\n\n${links.join('')}`
  })
  const advice = 'Each guide is a complete, tested program. Read the guide for your task before you write code.\n'
  return [`# Troupe\n\n> ${summary.replaceAll('\n', ' ')}\n`, advice, ...sections].join('\n')
}
