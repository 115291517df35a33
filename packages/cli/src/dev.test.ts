// [real time]
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { createSystem } from 'troupe/client'
import { entities } from 'troupe/data/client'
import { webSocketTransport } from 'troupe/transport-ws'
import { freePort } from '../../../scripts/testing/free-port.ts'
import { slowTest } from '../../../scripts/testing/slow-suite.ts'
import { callerOf, newCookie } from '../templates/browser/src/access.ts'
import { Board } from '../templates/browser/src/messages.ts'
import { called, emptyFolder } from './testing/called.ts'

const TEMPLATES = fileURLToPath(new URL('../templates', import.meta.url))
const BINARIES = fileURLToPath(new URL('../../../node_modules/.bin', import.meta.url))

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

slowTest('npm run dev serves a saved handler with the same data, and an open page continues', async (t) => {
  t.timeout(180_000)
  const folder = emptyFolder(t)
  await called(['create', 'board', '--template', 'browser', '--no-install'], { folder })
  const project = join(folder, 'board')
  // A script passes its cookie as a token.
  edit(join(project, 'src/main.ts'), '({ headers }) => callerOf(headers.cookie)', '({ token }) => callerOf(token)')
  edit(join(project, 'src/dev.ts'), 'bundle: true', "bundle: true, conditions: ['@troupe/source']")
  const port = await freePort()
  const env = {
    PATH: BINARIES + delimiter + process.env.PATH,
    NODE_OPTIONS: '--conditions=@troupe/source',
    PORT: String(port),
  }
  const watcher = spawn('sh', ['-c', `exec ${devScriptOf(project)}`], { cwd: project, env })
  const exit = once(watcher, 'exit')
  t.teardown(async () => {
    watcher.kill()
    await exit
  })
  let output = ''
  for (const stream of [watcher.stdout, watcher.stderr]) stream.on('data', (chunk) => (output += chunk))
  while (!output.includes('dashboard: ') && watcher.exitCode === null) await sleep(20)
  t.regex(output, /^page: /m)

  const token = newCookie()
  const seeds = [`ws://127.0.0.1:${port}/troupe`]
  const page = await createSystem({ name: 'page', transport: webSocketTransport(), seeds, token, log: false })
  t.teardown(() => page.stop())
  const board = entities(page, Board).get(callerOf(token)!.id)
  await board.ask('write', { id: '1', text: 'tea' }, { timeoutMs: 60_000 })
  const seen: string[] = []
  for await (const notes of board.follow('notes')) {
    if (seen.at(-1) !== notes[0]!.text) seen.push(notes[0]!.text)
    if (seen.length === 2) break
    const shouting = 'notes: () => state.notes.map((note) => ({ ...note, text: note.text.toUpperCase() }))'
    edit(join(project, 'src/board.ts'), 'notes: () => state.notes,', `${shouting},`)
  }
  t.deepEqual(seen, ['tea', 'TEA'])
  // The page is built beside the start of the server.
  while (!existsSync(join(project, 'page/page.js'))) await sleep(20)
})
