// [slow] [real time] [release]
// Runs the code of the guides. docs.test.ts checks its types, and examples/guides.browser.ts runs the React page.
import { exec, execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { codeOf, type Files, projectOf, SENTRY_GUIDE, TEACHING_PAGES } from '@troupe/test-tools/page-code'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { printed } from '@troupe/test-tools/printed'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'

const root = fileURLToPath(new URL('../..', import.meta.url))
const run = promisify(execFile)

const pages = new Map(TEACHING_PAGES.map((page) => [page, codeOf(page)]))
/** Its programs need servers, so tutorial.test.ts runs them. */
const FIRST_TUTORIAL = 'docs/tutorial.md'
const AVA_GUIDES = ['docs/guides/ava.md', 'docs/guides/custom-transport.md', 'docs/guides/drills.md']
const CONTRACT_GUIDES = ['docs/guides/custom-strategy.md', 'docs/guides/eviction.md']
const BROWSER_GUIDE = 'docs/guides/react.md'
const POSTGRES_GUIDE = 'docs/guides/transactions.md'
/** Its program simulates a cluster under load, which costs more than all other programs together. */
const CAPACITY_GUIDE = 'docs/guides/capacity.md'

for (const [page, { programs }] of pages) {
  if (page === FIRST_TUTORIAL) continue
  for (const [i, files] of programs.entries()) {
    const mark = page === CAPACITY_GUIDE ? ' [release]' : ''
    const title = `program ${i + 1} of ${page} prints what it says it prints${mark}`
    if (page === POSTGRES_GUIDE && noPostgres !== null) {
      test.skip(`${title} [${noPostgres}]`, () => {})
      continue
    }
    test(title, async (t) => {
      if (page === POSTGRES_GUIDE) {
        const server = await PostgresServer.start()
        t.teardown(() => server.stop())
        process.env.DATABASE_URL = server.url
      }
      const promised = [...files['program.ts']!.matchAll(/\/\/ → (.*)$/gm)].map(([, text]) => text)

      const text = await (page === SENTRY_GUIDE
        ? printedWithSentry(t, files)
        : printed(join(projectOf(t, files), 'program.ts')))

      t.deepEqual(text.trimEnd().split('\n'), promised)
    })
  }
}

/** Installs Sentry into the project, checks its types, and runs its program in a process. */
async function printedWithSentry(t: ExecutionContext, files: Files): Promise<string> {
  t.timeout(600_000)
  const config = { extends: '../../tsconfig.check.json', include: ['*.ts'], exclude: [] }
  const cwd = projectOf(t, { ...files, 'tsconfig.json': JSON.stringify(config) })
  await promisify(exec)('npm install --prefix . --ignore-scripts --no-audit --prefer-offline @sentry/node@11.27.0', {
    cwd,
  })
  await run(process.execPath, [join(root, 'node_modules', 'typescript', 'bin', 'tsc'), '-p', cwd])
  const { stdout } = await run(process.execPath, [...nodeOptions, 'program.ts'], { cwd })
  return stdout
}

test('every guide has a program, or a test of its own', (t) => {
  const withoutProgram = TEACHING_PAGES.filter((page) => pages.get(page)!.programs.length === 0)
  t.deepEqual(withoutProgram, [...AVA_GUIDES, BROWSER_GUIDE])
})

/** The types whose methods the manual must show, by their files below packages/. */
const TAUGHT = {
  'data/src/entities/api/entity.ts': ['EntityContext', 'EntityEvents', 'EntityRows'],
  'data/src/entities/entities.ts': ['Entities'],
  'workflows/src/workflow/workflow.ts': ['WorkflowContext'],
  'workflows/src/workflow/workflows.ts': ['Workflows', 'WorkflowRun'],
  'workflows/src/queue/queue.ts': ['Queue'],
}

test('every method of entities, workflows and queues appears in a tested program', (t) => {
  const reference = ['entities', 'workflows', 'queues'].map((name) => codeOf(`docs/${name}.md`))
  const code = [...pages.values(), ...reference].flatMap(({ programs }) => programs.flatMap(Object.values)).join('\n')
  const methods = Object.entries(TAUGHT).flatMap(([file, types]) => types.flatMap((type) => methodsOf(file, type)))

  t.true(methods.length > 50)
  t.deepEqual(
    methods.filter((method) => !new RegExp(`\\.${method.split('.')[1]}\\b`).test(code)),
    [],
  )
})

/** @returns names such as `Queue.add` */
function methodsOf(file: string, type: string): string[] {
  const source = readFileSync(join(root, 'packages', file), 'utf8')
  const [body = ''] = new RegExp(`^export (?:class|interface) ${type}<.*?^}`, 'ms').exec(source) ?? []
  // A member that is marked as internal serves only other parts of Troupe.
  const taught = body.replaceAll(/@internal \*\/\n.*/g, '')
  const members = taught.matchAll(/^ {2}(?:async |readonly )?\*?(?!constructor)(\w+)(?:[<(]|: \()/gm)
  return [...new Set([...members].map(([, name]) => `${type}.${name}`))]
}

slowTest('the AVA tests of the guides pass with the configuration of the guide', async (t) => {
  const files: Files = Object.assign({}, ...[...AVA_GUIDES, ...CONTRACT_GUIDES].map((page) => pages.get(page)!.files))
  // One file imports the others, because AVA starts a process for each.
  const tests = Object.keys(files).filter((name) => name.endsWith('.test.ts'))
  const cwd = projectOf(t, { ...files, 'all.test.ts': tests.map((name) => `import './${name}'\n`).join('') })
  const ava = join(root, 'node_modules', 'ava', 'entrypoints', 'cli.js')
  const env = { ...process.env, NODE_OPTIONS: '--conditions=@troupe/source' }

  const { stdout } = await run(process.execPath, [ava, '--tap', 'all.test.ts'], { cwd, env })

  t.regex(stdout, /^# pass 3\d\n# fail 0$/m)
})
