// [slow] [real time] [release]
// Runs the code of the tutorial and the guides. docs.test.ts checks its types, and examples/guides.browser.ts runs the React page.
import { exec, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { freePort } from '@troupe/test-tools/free-port'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { codeOf, type Files, projectOf, SENTRY_GUIDE, TEACHING_PAGES } from '@troupe/test-tools/page-code'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { printed } from '@troupe/test-tools/printed'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import type { ClusterView } from '../packages/console/src/index.ts'

const root = fileURLToPath(new URL('..', import.meta.url))
const run = promisify(execFile)

const pages = new Map(TEACHING_PAGES.map((page) => [page, codeOf(page)]))
const tutorial = pages.get('docs/tutorial.md')!
const AVA_GUIDES = ['docs/guides/ava.md', 'docs/guides/custom-transport.md', 'docs/guides/drills.md']
const CONTRACT_GUIDES = ['docs/guides/custom-strategy.md', 'docs/guides/eviction.md']
const BROWSER_GUIDE = 'docs/guides/react.md'
const POSTGRES_GUIDE = 'docs/guides/transactions.md'
/** Its program simulates a cluster under load, which costs more than all other programs together. */
const CAPACITY_GUIDE = 'docs/guides/capacity.md'

for (const [page, { programs }] of pages) {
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
  const ava = join(root, 'node_modules', 'ava', 'entrypoints', 'cli.mjs')
  const env = { ...process.env, NODE_OPTIONS: '--conditions=@troupe/source' }

  const { stdout } = await run(process.execPath, [ava, '--tap', 'all.test.ts'], { cwd, env })

  t.regex(stdout, /^# pass 3\d\n# fail 0$/m)
})

slowTest('the crash test of the tutorial passes, and fails without disks [release]', async (t) => {
  const withoutDisks = tutorial.files['seat.test.ts']!.replace('store(system, { disk: node.disk })', '')
  const cwd = projectOf(t, { ...tutorial.files, 'diskless.test.ts': withoutDisks })
  const imports = "await import('./seat.test.ts'); await import('./diskless.test.ts')"
  const args = [...nodeOptions, '--test-reporter=tap', '--input-type=module', '--eval', imports]

  // The second test fails on purpose, so the process exits with 1. The error has its output.
  const { stdout } = await run(process.execPath, args, { cwd }).catch((failure) => failure)

  t.regex(stdout, /^ok 1 .*^not ok 2 .*true !== false/ms)
})

slowTest('the three nodes of the tutorial answer its requests while one is killed [release]', async (t) => {
  t.timeout(170_000)
  const cwd = projectOf(t, tutorial.files)
  const section = tutorial.text.slice(tutorial.text.indexOf('## Run three nodes'))
  const ports = new Map<string, number>()
  for (const port of new Set(section.match(/\b(?:700|808)\d\b/g))) ports.set(port, await freePort())
  const commands = section.replace(/\b(?:700|808)\d\b/g, (port) => String(ports.get(port)))
  const SEEDS = /^export SEEDS=(\S+)$/m.exec(commands)![1]

  const nodes = [...commands.matchAll(/^PORT=(\d+) NODE_PORT=(\d+) node main\.ts &$/gm)].map(([, PORT, NODE_PORT]) => {
    const env = { ...process.env, SEEDS, PORT, NODE_PORT }
    const node = spawn(process.execPath, [...nodeOptions, 'main.ts'], { cwd, env, stdio: ['ignore', 'pipe', 'ignore'] })
    const ended = once(node, 'close')
    t.teardown(async () => {
      node.kill('SIGKILL')
      await ended
    })
    return node
  })
  const banners = await Promise.all(nodes.map(({ stdout }) => once(stdout, 'data')))
  // Two nodes form the cluster, so the third may get its replicas a moment later. A reader types more slowly than that.
  await untilReplicated(/^dashboard: (\S+)$/m.exec(String(banners[0]))![1]!, nodes.length)

  t.plan(3)
  for (const [line, url, answer] of commands.matchAll(/^curl -X POST localhost(\S+) +# (.+)$|^kill -9 %1$/gm)) {
    if (line.startsWith('kill')) nodes[0]!.kill('SIGKILL')
    else t.is(await (await fetch(`http://127.0.0.1${url}`, { method: 'POST' })).text(), `${answer}\n`)
  }
})

/** Resolves when each shard has that many complete replicas. */
async function untilReplicated(dashboard: string, replicas: number): Promise<void> {
  for (;;) {
    const { nodes } = (await (await fetch(`${dashboard}/statusz`)).json()) as ClusterView
    const statuses = nodes.flatMap(({ parts }) =>
      parts.flatMap((part) => (part.kind === 'keyspace' ? [part.status] : [])),
    )
    const isComplete = statuses.every(
      ({ shards, missing }) =>
        missing === 0 && shards.length > 0 && shards.every(({ copies }) => copies.length === replicas),
    )
    if (statuses.length === replicas && isComplete) return
    await sleep(100)
  }
}
