import { files } from './files.ts'

/** The advice of the manual for an error, the reason of a dead letter, or an event of a slow actor. */
export interface Explanation {
  /** Null if the manual has no advice. */
  readonly text: string | null
  /** Similar codes, if there is no advice. */
  readonly hint: string
}

/** @param code as `ASK_UNKNOWN` or `mailbox-full`, in any case */
export function explain(code: string): Explanation {
  const { manual } = files()
  const text = sectionOf(manual, code.toUpperCase().replaceAll('-', '_')) ?? reasonOf(manual, code)
  return { text, hint: text === null ? `The manual has no entry for "${code}". ${similar(manual, code)}` : '' }
}

/** @returns the section without its heading; null if there is none */
function sectionOf(manual: string, code: string): string | null {
  const sections = manual.split(/^(?=#{2,3} )/m)
  const section = sections.find((text) => text.startsWith(`### \`${code}\`\n`))
  return section === undefined ? null : `${code}\n\n${section.slice(section.indexOf('\n')).trim()}`
}

/** The line of a table whose first cell names the reason. */
function reasonOf(manual: string, reason: string): string | null {
  const row = manual.split('\n').find((line) => line.startsWith('| ') && line.split('|')[1]!.includes(`\`${reason}\``))
  return row === undefined ? null : `${reason}: ${row.split('|').slice(2, -1).join('|').trim()}`
}

function similar(manual: string, code: string): string {
  const codes = [...manual.matchAll(/^### `(\w+)`$/gm)].map(([, each]) => each!)
  const words = code.toUpperCase().split(/[_-]/)
  const near = codes.filter((each) => words.some((word) => word.length > 2 && each.includes(word)))
  return near.length > 0 ? `Did you mean ${near.join(', ')}?` : `An example of a valid code is ${codes[0]}.`
}
