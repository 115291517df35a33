// `npm run example -- NAME [args]` runs examples/NAME.ts or examples/NAME/main.ts. NAME may be that path as well.
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { examples } from './manual/manual.mjs'
import { run } from './run-typescript.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const [given, ...args] = process.argv.slice(2)
const name = given
  ?.replaceAll('\\', '/')
  .replace(/^(\.\/)?(examples\/)?/, '')
  .replace(/(\/main)?(\.ts)?\/?$/, '')
const available = examples()

if (available.has(name)) run(join(root, available.get(name)), args)
else {
  const meant = nearest(name ?? '', [...available.keys()])
  if (given !== undefined)
    console.error(`there is no example named ${given}${meant === undefined ? '' : `; did you mean ${meant}?`}`)
  console.error('usage: npm run example -- NAME [args], where NAME is one of')
  for (const each of available.keys()) console.error(`  ${each}`)
  process.exit(2)
}

/** The name with two letters missing, wrong or too many at most; else one that begins alike. */
function nearest(name, names) {
  if (name.length < 3) return undefined
  return names.find((each) => isNear(each, name, 2)) ?? names.find((each) => each.startsWith(name.slice(0, 4)))
}

function isNear(a, b, edits) {
  if (edits < 0) return false
  if (a === '' || b === '') return a.length + b.length <= edits
  const restOfA = a.slice(1)
  const restOfB = b.slice(1)
  if (a[0] === b[0]) return isNear(restOfA, restOfB, edits)
  return isNear(restOfA, restOfB, edits - 1) || isNear(restOfA, b, edits - 1) || isNear(a, restOfB, edits - 1)
}
