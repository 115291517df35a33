// [slow] [release] [real time]
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { freePort } from '@troupe/test-tools/free-port'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { createSystem } from 'troupe/client'
import { entities } from 'troupe/data/client'
import { webSocketTransport } from 'troupe/transport-ws'
import { callerOf, newCookie } from '../templates/browser/src/access.ts'
import { Board } from '../templates/browser/src/messages.ts'
import { SourceWatcher } from './dev/source-watcher.ts'
import { called, emptyFolder } from './testing/called.ts'

const TEMPLATES = fileURLToPath(new URL('../templates', import.meta.url))

function devScriptOf(project: string): string {
  return JSON.parse(readFileSync(join(project, 'package.json'), 'utf8')).scripts.dev
}

function edit(file: string, from: string, to: string): void {
  writeFileSync(file, readFileSync(file, 'utf8').replace(from, to))
}

test('each template has a dev script whose program exists', async (t) => {
  const folder = emptyFolder(t)
  const templates = readdirSync(TEMPLATES).filter((name) => existsSync(join(TEMPLATES, name, 'src/main.ts')))
  const variants = [
    ...templates.map((name) => ['--template', name]),
    ['--template', 'entities', '--engine', 'postgres'],
  ]
  for (const [i, flags] of variants.entries()) {
    await called(['create', `p${i}`, '--no-install', ...flags], { folder })
    const project = join(folder, `p${i}`)
    t.true(existsSync(join(project, devScriptOf(project).split(' ').at(-1)!)), flags.join(' '))
  }
})

slowTest(
  'npm run dev serves a saved handler with the same data, survives a syntax error, and lets an open page continue',
  async (t) => {
    t.timeout(180_000)
    const folder = emptyFolder(t)
    await called(['create', 'board', '--template', 'browser', '--no-install'], { folder })
    const project = join(folder, 'board')
    // A script passes its cookie as a token.
    edit(join(project, 'src/main.ts'), '({ headers }) => callerOf(headers.cookie)', '({ token }) => callerOf(token)')
    edit(join(project, 'src/dev.ts'), 'bundle: true', "bundle: true, conditions: ['@troupe/source']")
    const port = await freePort()
    const [_troupe, ...args] = devScriptOf(project).split(' ')
    const command = fileURLToPath(new URL('command.ts', import.meta.url))
    const env = { PATH: process.env.PATH, PORT: String(port) }
    const child = spawn(process.execPath, ['--conditions=@troupe/source', '--import=tsx', command, ...args], {
      cwd: project,
      env,
    })
    const closed = once(child, 'close')
    t.teardown(() => child.kill())
    let output = ''
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
    const printed = async (text: string): Promise<void> => {
      while (!output.includes(text) && child.exitCode === null) await sleep(20)
      t.true(output.includes(text), output)
    }
    await printed('dashboard: ')

    const token = newCookie()
    const seeds = [`ws://127.0.0.1:${port}/troupe`]
    const page = await createSystem({ name: 'page', transport: webSocketTransport(), seeds, token, log: false })
    t.teardown(() => page.stop())
    const board = entities(page, Board).get(callerOf(token)!.id)
    await board.ask('write', { id: '1', text: 'tea' }, { timeoutMs: 60_000 })
    let shown = ''
    board.follow('notes').subscribe((notes) => (shown = notes[0]!.text))
    while (shown !== 'tea') await sleep(20)

    const file = join(project, 'src/board.ts')
    edit(file, 'notes: () => state.notes,', 'notes: () => state.notes.map(,')
    await printed('Save a file to start it again')
    edit(file, '.map(,', '.map((note) => ({ ...note, text: note.text.toUpperCase() + process.env.NODE_ENV })),')
    while (shown === 'tea') await sleep(20)
    t.is(shown, 'TEAdevelopment')
    // The page is built beside the start of the server.
    while (!existsSync(join(project, 'page/page.js'))) await sleep(20)

    // The streams close only when the program and its standby have ended too.
    child.kill()
    t.deepEqual(await closed, [0, null])
  },
)

/** Runs `troupe dev` in the folder `api` of a new workspace, in a process group of its own. */
function startDev(t: ExecutionContext, files: Record<string, string>, links: Record<string, string> = {}) {
  t.timeout(180_000)
  const root = emptyFolder(t)
  const place = (file: string): string => {
    mkdirSync(dirname(join(root, file)), { recursive: true })
    return join(root, file)
  }
  /** Saves as editors do: the new file replaces the old one. */
  const save = (file: string, text: string): void => {
    writeFileSync(place(`${file}~`), text)
    renameSync(place(`${file}~`), place(file))
  }
  for (const [file, text] of Object.entries(files)) save(file, text)
  for (const [link, target] of Object.entries(links)) symlinkSync(join(root, target), place(link))
  const command = fileURLToPath(new URL('command.ts', import.meta.url))
  const args = ['--conditions=@troupe/source', '--import=tsx', command, 'dev', join(root, Object.keys(files)[0]!)]
  const child = spawn(process.execPath, args, { cwd: join(root, 'api'), env: {}, detached: true })
  const closed = once(child, 'close')
  t.teardown(() => child.kill())
  let output = ''
  let read = 0
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
  /** Waits for a text after the last one that was awaited. */
  const printed = async (text: string): Promise<void> => {
    for (const untilMs = Date.now() + 60_000; !output.includes(text, read); await sleep(20))
      if (Date.now() > untilMs) throw new Error(`"${text}" is missing at the end of:\n${output}`)
    read = output.indexOf(text, read) + text.length
  }
  return { root, child, closed, save, printed, restarts: () => output.match(/\S+(?= has changed)/g) }
}

slowTest('dev restarts for each kind of import outside its folder, and for no other file there', async (t) => {
  const main = `
    import { createRequire } from 'node:module'
    import json from './data/prices.json' with { type: 'json' }
    import linked from 'linked'
    import installed from 'installed'
    const required = createRequire(import.meta.url)('../shared/required.cjs')
    const { default: dynamic } = await import('../shared/' + 'dynamic.mjs')
    console.log('values', json, linked, required, dynamic, installed)
    setInterval(() => {}, 1_000)`
  const files = {
    'api/main.mjs': main,
    'api/data/prices.json': '1',
    'api/node_modules/installed/index.js': 'module.exports = 1',
    'linked/package.json': '{ "type": "module", "exports": "./dist/index.js" }',
    'linked/dist/index.js': 'export default 1',
    'shared/required.cjs': "module.exports = require('./module.mjs').default",
    'shared/module.mjs': "export { default } from './inner.json' with { type: 'json' }",
    'shared/inner.json': '1',
    'shared/dynamic.mjs': 'export default 1',
  }
  const { root, save, printed, restarts } = startDev(t, files, { 'api/node_modules/linked': 'linked' })
  await printed('values 1 1 1 1 1')
  save('shared/unused.mjs', '')
  save('api/node_modules/installed/index.js', 'module.exports = 2')
  save('api/data/prices.json', '2')
  await printed('values 2 1 1 1 2')
  rmSync(join(root, 'linked/dist'), { recursive: true })
  save('linked/dist/index.js', 'export default 2')
  await printed('values 2 2 1 1')
  save('shared/inner.json', '2')
  await printed('values 2 2 2 1')
  save('shared/dynamic.mjs', 'export default 2')
  await printed('values 2 2 2 2')
  t.deepEqual(restarts(), [
    'data/prices.json',
    '../linked/dist/index.js',
    '../shared/inner.json',
    '../shared/dynamic.mjs',
  ])
})

slowTest('dev waits for an import that is missing, does not parse, or is not built yet', async (t) => {
  const files = {
    'api/main.mts': "import price from '../shared/new/price.mjs'\nconsole.log('price', price)",
    'linked/package.json': '{ "type": "module", "exports": "./dist/index.js" }',
  }
  const { save, printed, restarts } = startDev(t, files, { 'node_modules/linked': 'linked' })
  await printed('(status 1)')
  save('shared/new/price.mts', 'export default (')
  await printed('(status 1)')
  save('shared/new/price.mts', "export { default } from 'linked'")
  await printed('(status 1)')
  save('linked/dist/index.js', 'export default 3')
  await printed('price 3')
  t.is(restarts()?.length, 3)
})

slowTest('Ctrl-C ends dev and a program that ignores signals, also during a restart', async (t) => {
  const main = `
    for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => console.log('ignored', signal))
    console.log('started')
    setInterval(() => {}, 1_000)`
  for (const isRestarting of [false, true]) {
    const { child, closed, save, printed } = startDev(t, { 'api/main.mjs': main })
    await printed('started')
    if (isRestarting) {
      save('api/main.mjs', main)
      await printed('Restarting')
    }
    const startedMs = Date.now()
    process.kill(-child.pid!, 'SIGINT')
    // The streams close only when the program and its standby have ended too.
    t.deepEqual(await closed, [0, null])
    t.true(Date.now() - startedMs < 8_000)
  }
})

test('the watcher reports a source that arrives or moves together with its folder', async (t) => {
  const folder = emptyFolder(t)
  let report: (file: string) => void
  const watcher = new SourceWatcher(folder, 'main.ts', (file) => report(file))
  t.teardown(() => watcher.close())
  const next = () => Promise.race([new Promise((resolve) => (report = resolve)), sleep(10_000, null, { ref: false })])

  mkdirSync(join(folder, 'billing'))
  writeFileSync(join(folder, 'billing/plans.ts'), '')
  t.is(await next(), join(folder, 'billing/plans.ts'))
  renameSync(join(folder, 'billing'), join(folder, 'billing.v2'))
  t.is(await next(), join(folder, 'billing.v2/plans.ts'))
})

test('dev rejects a path that is not a file', async (t) => {
  t.like(await called(['dev', 'missing.ts']), {
    status: 2,
    err: 'missing.ts is not a file. Pass the program of your node, such as src/main.ts.',
  })
})
