// [slow] [release] [real time]
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual, promisify } from 'node:util'
import { Annotation, Command, END, interrupt, START, StateGraph } from '@langchain/langgraph'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { build } from 'esbuild'
import { TroupeSaver } from './checkpointer.ts'

const MODULES = fileURLToPath(new URL('../../node_modules', import.meta.url))
const ONE = { configurable: { thread_id: 'one' } }
const Chat = Annotation.Root({ lines: Annotation({ reducer: (all, more) => all.concat(more), default: () => [] }) })

/** A folder from which the dependencies of this package resolve. */
function folderOf(t) {
  mkdirSync(join(MODULES, '.cache'), { recursive: true })
  const folder = mkdtempSync(join(MODULES, '.cache', 'langgraph-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

async function nodeOf(t, folder?) {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  return {
    system,
    checkpointer: new TroupeSaver(system, { shards: 1, ...(folder ? { disk: nodeDisk(folder) } : { inMemory: true }) }),
  }
}

const graphOf = (node) => new StateGraph(Chat).addNode('step', node).addEdge(START, 'step').addEdge('step', END)
const counting = () => graphOf(({ lines }) => ({ lines: [`seen ${lines.length}`] }))

slowTest('the checkpointer passes the validation suite of LangGraph', async (t) => {
  t.timeout(300_000)
  const folder = folderOf(t)
  await build({
    entryPoints: [fileURLToPath(new URL('../testing/langgraph-validation.ts', import.meta.url))],
    outfile: join(folder, 'validation.test.mjs'),
    bundle: true,
    format: 'esm',
    platform: 'node',
    conditions: ['@troupe/source'],
    external: ['@langchain/*', 'lmdb'],
    banner: {
      js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url)",
    },
  })
  const suite = realpathSync(join(MODULES, '@langchain/langgraph-checkpoint-validation/package.json'))
  const vitest = join(dirname(createRequire(suite).resolve('vitest/package.json')), 'vitest.mjs')
  const args = [vitest, 'run', '--globals', '--reporter=json', '--testTimeout=60000', '--hookTimeout=60000']
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: folder, maxBuffer: 2 ** 26 }).catch(
    (error) => error,
  )
  const { numPassedTests, numTotalTests, testResults } = JSON.parse(stdout)
  const failed = testResults[0].assertionResults.filter(({ status }) => status !== 'passed')
  t.deepEqual(failed.slice(0, 3), [], testResults[0].message)
  t.is(numPassedTests, numTotalTests)
  t.true(numTotalTests > 700, `${numTotalTests} tests: ${testResults[0].message}`)
  t.log(`${numPassedTests} tests`)
})

slowTest('a thread keeps a photo, and a value above the limit of a row, across a restart', async (t) => {
  t.timeout(120_000)
  const folder = folderOf(t)
  const first = await nodeOf(t, folder)
  const photo = 'p'.repeat(900_000)
  const video = 'v'.repeat(16 * 1024 * 1024)
  await counting()
    .compile(first)
    .invoke({ lines: [photo] }, ONE)
  const other = { configurable: { thread_id: 'other' } }
  await counting()
    .compile(first)
    .updateState(other, { lines: [video] }, 'step')
  await first.system.stop()
  const graph = counting().compile(await nodeOf(t, folder))
  t.true(isDeepStrictEqual((await graph.getState(ONE)).values.lines, [photo, 'seen 1']))
  t.true(isDeepStrictEqual((await graph.getState(other)).values.lines, [video]))
})

slowTest('a long chat continues after its lines exceed 1 MiB, and lists its whole history', async (t) => {
  t.timeout(120_000)
  const graph = counting().compile(await nodeOf(t))
  for (let turn = 0; turn < 55; turn++) await graph.invoke({ lines: ['x'.repeat(20_000)] }, ONE)
  const steps = []
  for await (const { metadata } of graph.getStateHistory(ONE, { filter: { source: 'input' } }))
    steps.push(metadata.step)
  t.deepEqual(
    steps,
    Array.from({ length: 55 }, (_, i) => 3 * (54 - i) - 1),
  )
  t.is((await graph.getState(ONE)).values.lines.at(-1), 'seen 109')
})

slowTest('an interrupt in subgraphs that are thirty deep resumes after a restart', async (t) => {
  t.timeout(120_000)
  const nested = (node) => {
    let builder = graphOf(() => ({ lines: [interrupt('approve?')] }))
    for (let depth = 0; depth < 30; depth++) builder = graphOf(builder.compile())
    return builder.compile(node)
  }
  const folder = folderOf(t)
  const first = await nodeOf(t, folder)
  t.like((await nested(first).invoke({ lines: [] }, ONE)).__interrupt__, [{ value: 'approve?' }])
  await first.system.stop()
  t.deepEqual(await nested(await nodeOf(t, folder)).invoke(new Command({ resume: 'yes' }), ONE), { lines: ['yes'] })
})

slowTest('a fork of a thread leaves the values of the other branch unchanged', async (t) => {
  const graph = counting().compile(await nodeOf(t))
  await graph.invoke({ lines: ['root'] }, ONE)
  const { config } = await graph.getState(ONE)
  const branches = []
  for (const line of ['left', 'right']) branches.push(await graph.updateState(config, { lines: [line] }, 'step'))
  const states = await Promise.all(branches.map((branch) => graph.getState(branch)))
  t.deepEqual(
    states.map(({ values }) => values.lines.at(-1)),
    ['left', 'right'],
  )
})

slowTest('a graph joins nodes whose names together exceed the key of a row', async (t) => {
  const names = Array.from({ length: 40 }, (_, i) => `summarize_the_chapter_number_${i}`)
  const builder = new StateGraph(Chat).addNode('join', ({ lines }) => ({ lines: [`seen ${lines.length}`] }))
  for (const name of names) builder.addNode(name, () => ({ lines: [name] })).addEdge(START, name)
  const graph = builder.addEdge(names, 'join').compile({ ...(await nodeOf(t)), interruptBefore: ['join'] })
  await graph.invoke({ lines: [] }, ONE)
  t.is((await graph.invoke(null, ONE)).lines.at(-1), 'seen 40')
})
