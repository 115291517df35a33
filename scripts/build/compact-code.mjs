// A step of `npm run prepare`. Comments and indentation are a third of the code that tsc writes. A minifier would make stack traces
// unreadable, and tsc's `removeComments` also removes the hints for bundlers, such as `@__PURE__` and `webpackIgnore`.
import { parseAst } from 'rollup/parseAst'

const COMMENT_LINES = / *(?:\/\/.*|\/\*\*(?:(?!\*\/)[\s\S])*\*\/)\r?\n/
const REMOVABLE = new RegExp(`^(?:${COMMENT_LINES.source}|((?: {4})+))`, 'gm')

/** Removes the comments that have lines of their own, and indents with tabs. All names, statements and strings stay. */
export function compact(code) {
  const texts = templateTexts(parseAst(code))
  return code.replace(REMOVABLE, (match, indentation = '', offset) => {
    const isText = texts.some(({ start, end }) => start <= offset && offset < end)
    return isText ? match : '\t'.repeat(indentation.length / 4)
  })
}

/** A template literal may have lines that look like code or comments. */
function templateTexts(node, found = []) {
  if (node.type === 'TemplateElement') found.push(node)
  for (const child of Object.values(node)) if (typeof child === 'object' && child !== null) templateTexts(child, found)
  return found
}
