// `npm run check:machines [-- --mb 500]`: a created project runs behind nginx under a steady load. Three nodes become five, each one is
// replaced under a new name, and they shrink to three. Like a platform, the driver uses only signals and `/readyz`. No client retries.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { hash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { chmodSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { freePort } from '@troupe/test-tools/free-port'
import { called } from '../../../packages/cli/src/testing/called.ts'
import { callerOf, newCookie } from '../../../packages/cli/templates/browser/src/access.ts'

const LARGE_NOTE_BYTES = 100_000
/** The template keeps the last 100 notes of a board. */
const NOTES_PER_BOARD = 50
/** The load alternates between a write and a read, and does not wait for answers. */
const REQUESTS_PER_SECOND = 20
/** The requests in flight while the data are written and audited. */
const WORKERS = 4
/** The default of Kubernetes. The node is killed afterwards. */
const GRACE_MS = 30_000
const PATIENCE_MS = 600_000

const { values } = parseArgs({ options: { mb: { type: 'string', default: '500' } } })
const megabytes = Number(values.mb)
assert.ok(megabytes > 0, `--mb must be a positive number, not "${values.mb}"`)
if (spawnSync('nginx', ['-v']).status !== 0) {
  console.log('machines: SKIPPED, it needs nginx on the path')
  process.exit(0)
}

/** Starts and stops nodes, and keeps the ready ones in the upstream of nginx. */
class Platform {
  /** The nodes that have started and were not stopped, the oldest first. */
  nodes = []
  /** The nodes that have ended without a signal, or with an error. */
  crashes = []
  #children = new Set()
  #count = 0
  #nginx = null

  constructor(program, port) {
    this.program = program
    this.port = port
  }

  /** Starts nodes together, each with a new name, new ports and an empty folder, and waits until they are ready. */
  async add(count) {
    const added = []
    while (added.length < count) {
      const [port, nodePort, consolePort] = [await freePort(), await freePort(), await freePort()]
      added.push({ name: `node-${++this.#count}`, port, nodePort, consolePort })
    }
    this.nodes.push(...added)
    for (const node of added) this.#spawn(node)
    for (const node of added) await until(`${node.name} to be ready`, () => answers(node.consolePort, '/readyz'))
    await this.#route()
    say(`${added.map(({ name }) => name).join(', ')}: ready`)
  }

  /** Stops the oldest node, and deletes its folder. nginx learns of that only after the exit. */
  async removeOldest() {
    const { name, child, exited } = this.nodes.shift()
    child.kill('SIGTERM')
    const timer = setTimeout(() => child.kill('SIGKILL'), GRACE_MS)
    const [, signal] = await exited
    clearTimeout(timer)
    rmSync(join(folder, name), { recursive: true, force: true })
    await this.#route()
    say(`${name}: ${signal === 'SIGKILL' ? 'killed after the grace period' : 'stopped'}`)
  }

  async close() {
    const exits = [...this.#children].map((child) => once(child, 'exit'))
    // The workers of nginx would outlive a SIGKILL.
    for (const child of this.#children) child.kill(child === this.#nginx ? 'SIGTERM' : 'SIGKILL')
    await Promise.all(exits)
  }

  #spawn(node) {
    const env = {
      NAME: node.name,
      PORT: node.port,
      NODE_PORT: node.nodePort,
      CONSOLE_PORT: node.consolePort,
      DATA_FOLDER: join(folder, node.name),
      TROUPE_SECRET: 'a secret of this check',
      SEEDS: this.nodes.map(({ nodePort }) => `ws://127.0.0.1:${nodePort}`).join(),
    }
    const log = openSync(join(folder, `${node.name}.log`), 'a')
    node.child = this.#tracked(spawn(process.execPath, [this.program], { env, stdio: ['ignore', log, log] }))
    node.exited = once(node.child, 'exit')
    node.child.on('exit', (code) => {
      if (!node.child.killed || (code !== null && code !== 0)) this.crashes.push(`${node.name} has exited with ${code}`)
    })
  }

  /** The proxy of docs/operate/deploy.md, without TLS. */
  async #route() {
    const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
    const upstreams = this.nodes.map(({ port }) => `server 127.0.0.1:${port};`)
    const headers = ['Host $http_host', 'Upgrade $http_upgrade', 'Connection upgrade']
    const proxy = `proxy_pass http://nodes; proxy_http_version 1.1; ${headers.map((one) => `proxy_set_header ${one};`).join(' ')}`
    const server = `server { listen 127.0.0.1:${this.port}; location / { ${proxy} } }`
    const http = `http { access_log off; ${temporary.join(' ')} upstream nodes { ${upstreams.join(' ')} } ${server} }`
    writeFileSync(join(folder, 'nginx.conf'), `daemon off; pid nginx.pid; error_log nginx.log; events {} ${http}`)
    if (this.#nginx !== null) return void this.#nginx.kill('SIGHUP')
    this.#nginx = this.#tracked(
      spawn('nginx', ['-p', folder, '-c', 'nginx.conf', '-e', 'nginx.log'], { stdio: 'inherit' }),
    )
    await until('nginx', () => answers(this.port, '/me'))
  }

  #tracked(child) {
    this.#children.add(child)
    return child.on('exit', () => this.#children.delete(child))
  }
}

/** The users of the project. They remember each acknowledged note, and record each failed request. */
class Users {
  /** Each has a cookie, and the hashes of its acknowledged notes by id. */
  boards = []
  failures = []
  requests = 0
  slowestMs = 0

  constructor(port) {
    this.port = port
  }

  /** Writes one large note to each of many boards. */
  fill(bytes) {
    const boards = Array.from({ length: Math.ceil(bytes / LARGE_NOTE_BYTES) }, () => this.#newBoard())
    return forEach(boards, (board) => this.#write(board, LARGE_NOTE_BYTES))
  }

  /** @returns a function that ends the load, and waits for its requests */
  startLoad() {
    const pending = new Set()
    let turn = 0
    let writing = []
    const write = () => {
      if (turn % (2 * NOTES_PER_BOARD * 10) === 0) writing = Array.from({ length: 10 }, () => this.#newBoard())
      return this.#write(writing[(turn / 2) % writing.length], 100)
    }
    const read = () => this.#check(this.boards[Math.floor(Math.random() * this.boards.length)])
    const timer = setInterval(() => {
      const sent = (turn % 2 === 0 ? write() : read()).then(() => pending.delete(sent))
      pending.add(sent)
      turn++
    }, 1_000 / REQUESTS_PER_SECOND)
    return () => {
      clearInterval(timer)
      return Promise.all(pending)
    }
  }

  audit() {
    return forEach(this.boards, (board) => this.#check(board))
  }

  #newBoard() {
    const board = { cookie: newCookie(), notes: new Map() }
    this.boards.push(board)
    return board
  }

  async #write(board, length) {
    const note = { id: randomBytes(8).toString('hex'), text: randomBytes(0.75 * length).toString('base64') }
    if ((await this.#ask(board, 'write', note)) !== null) board.notes.set(note.id, hashOf(note.text))
  }

  async #check(board) {
    const expected = [...board.notes]
    const answer = await this.#ask(board, 'notes')
    if (answer === null) return
    const found = new Map(JSON.parse(answer).map((note) => [note.id, hashOf(note.text)]))
    for (const [id, hash] of expected) if (found.get(id) !== hash) this.#fail(`the acknowledged note ${id} is lost`)
  }

  /** @returns the body of the response; null if the request has failed */
  async #ask({ cookie }, message, payload) {
    const path = `/troupe/entities/board/${callerOf(cookie).id}/${message}`
    const headers = { cookie, 'content-type': 'application/json' }
    const sinceMs = performance.now()
    this.requests++
    const { status, body } = await send(this.port, path, { method: 'POST', headers }, JSON.stringify(payload))
    this.slowestMs = Math.max(this.slowestMs, performance.now() - sinceMs)
    if (status === 200 || status === 204) return body
    this.#fail(`${message}: ${status} ${body.replace(/\s+/g, ' ').slice(0, 300)}`)
    return null
  }

  #fail(failure) {
    if (this.failures.push(failure) <= 50) say(failure)
  }
}

const startMs = performance.now()
const folder = mkdtempSync(join(tmpdir(), 'troupe-machines-'))
// The workers of nginx may run as another user.
chmodSync(folder, 0o755)
const programs = await createProject()
const platform = new Platform(programs.path('main.ts'), await freePort())
try {
  await check(new Users(platform.port))
} catch (error) {
  console.error(`machines: FAILED. The logs and the data are in ${folder}`)
  throw error
} finally {
  await platform.close()
  programs.remove()
}
rmSync(folder, { recursive: true, force: true, maxRetries: 5 })

async function check(users) {
  await platform.add(3)
  await users.fill(megabytes * 1e6)
  say(`${megabytes} MB are written`)
  const endLoad = users.startLoad()
  try {
    await changeMachines()
    // The rebuild after a scale-in is part of it. The audit reads beside the load.
    await sleep(100_000)
    await users.audit()
  } finally {
    await endLoad()
  }
  await users.audit()
  assert.deepEqual(platform.crashes, [])
  assert.equal(users.failures.length, 0, `${users.failures.length} failures in ${users.requests} requests`)
  const notes = users.boards.reduce((sum, { notes }) => sum + notes.size, 0)
  say(`machines: holds. None of ${users.requests} requests has failed, and all ${notes} notes are there`)
  say(`the slowest request took ${(users.slowestMs / 1_000).toFixed(1)} s`)
}

/** Every second replacement starts the new node first. */
async function changeMachines() {
  await platform.add(2)
  for (let i = 0; i < 5; i++) {
    const isSurge = i % 2 === 1
    if (isSurge) await platform.add(1)
    await platform.removeOldest()
    if (!isSurge) await platform.add(1)
  }
  await platform.removeOldest()
  await platform.removeOldest()
}

/** The template `browser`, with longer notes. */
async function createProject() {
  await called(['create', 'board', '--template', 'browser', '--no-install'], { folder })
  const project = join(folder, 'board')
  const file = join(project, 'src/board.ts')
  writeFileSync(file, readFileSync(file, 'utf8').replace('slice(0, 1_000)', `slice(0, ${LARGE_NOTE_BYTES})`))
  mkdirSync(join(project, 'node_modules'))
  symlinkSync(fileURLToPath(new URL('../../..', import.meta.url)), join(project, 'node_modules/troupe'))
  return bundlePrograms([join(project, 'src/main.ts')])
}

/** Uses a new connection, because a reload of nginx closes idle ones. @returns the status 0 if the connection has failed */
async function send(port, path, options = {}, body = undefined) {
  try {
    const sent = request({ host: '127.0.0.1', port, path, agent: false, ...options }).end(body)
    const [response] = await once(sent, 'response')
    return { status: response.statusCode, body: await text(response) }
  } catch (error) {
    return { status: 0, body: String(error) }
  }
}

async function answers(port, path) {
  return (await send(port, path)).status === 200
}

async function forEach(items, work) {
  const waiting = [...items].values()
  const worker = async () => {
    for (const item of waiting) await work(item)
  }
  await Promise.all(Array.from({ length: WORKERS }, worker))
}

async function until(what, holds) {
  for (const endMs = performance.now() + PATIENCE_MS; !(await holds()); await sleep(500)) {
    assert.deepEqual(platform.crashes, [])
    assert.ok(performance.now() < endMs, `waited in vain for ${what}`)
  }
}

function hashOf(value) {
  return hash('sha1', value, 'base64')
}

function say(line) {
  console.log(`${((performance.now() - startMs) / 1_000).toFixed(1).padStart(6)} s  ${line}`)
}
