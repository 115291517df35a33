// `npm run check:next`: creates a project from the template `next` and the built `troupe`, runs its tests, and then edits its
// handlers under `next dev`. It installs Next.js, so `.ci/run` leaves it out.
import { execSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const folder = mkdtempSync(join(tmpdir(), 'troupe-next-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
const project = join(folder, 'tasks')
// NODE_OPTIONS may carry a source condition or a loader; npm passes its own settings on to the npm that it runs.
const inherited = Object.entries(process.env).filter(([name]) => name !== 'NODE_OPTIONS' && !/^npm_/i.test(name))
const env = { ...Object.fromEntries(inherited), NEXT_TELEMETRY_DISABLED: '1' }

const troupe = fileURLToPath(new URL('../../../dist/cli/command.js', import.meta.url))
run(`node "${troupe}" create tasks --template next`, folder)
run('npm run check', project)
run('npm test', project)
cpSync(new URL('dev.mjs', import.meta.url), join(project, 'test', 'dev.mjs'))
run('node --import=tsx --test test/dev.mjs', project)

function run(command, cwd) {
  const startedMs = Date.now()
  execSync(command, { cwd, env, stdio: 'inherit' })
  console.log(`=== ${command}: ${((Date.now() - startedMs) / 1000).toFixed(1)} s`)
}
