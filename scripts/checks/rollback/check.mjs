// `npm run check:rollback`: a created project runs on three processes under load, through updates and rollbacks of its program. A drill of
// the same program has to give the same verdicts.
import assert from 'node:assert/strict'
import { execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { freePort } from '@troupe/test-tools/free-port'
import { called } from '../../../packages/cli/src/testing/called.ts'

const ORDERS_PER_SECOND = 10
/** Each node serves for this time before the next one restarts. */
const SERVE_MS = 3_000
const PATIENCE_MS = 180_000
const FAULT = 'handler-missing'

/** One machine. It keeps its ports and its folder, and gets requests only while it is ready. */
class Machine {
  isReady = false
  #child = null
  #pending = new Map()
  #serial = 0

  constructor(name, port, consolePort) {
    this.console = `http://127.0.0.1:${consolePort}`
    this.address = `ws://127.0.0.1:${port}`
    this.env = { NAME: name, PORT: port, CONSOLE_PORT: consolePort, DATA_FOLDER: join(folder, name) }
  }

  async start(release) {
    const SEEDS = machines.map(({ address }) => address).join()
    const env = { ...this.env, SEEDS, SHOP_RELEASE: release, CHARGES_FILE: chargesFile }
    const log = openSync(join(folder, `${this.env.NAME}.log`), 'a')
    this.#child = fork(programs.path('main.ts'), { env, execArgv: [], stdio: ['ignore', log, log, 'ipc'] })
    this.#child.on('message', ({ serial, ...answer }) => this.#pending.get(serial)(answer))
    const probe = () =>
      fetch(`${this.console}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      )
    await until(`${this.env.NAME} to be ready`, probe)
    this.isReady = true
  }

  /** Like a platform, it first lets the requests in flight end. */
  async stop() {
    this.isReady = false
    await until(`the answers of ${this.env.NAME}`, () => this.#pending.size === 0)
    this.#child.kill('SIGTERM')
    assert.deepEqual(await once(this.#child, 'exit'), [0, null])
  }

  kill() {
    this.#child?.kill('SIGKILL')
  }

  async call(method, argument) {
    const serial = this.#serial++
    const { value, error } = await new Promise((resolve) => {
      this.#pending.set(serial, resolve)
      this.#child.send([serial, method, argument])
    })
    this.#pending.delete(serial)
    if (error !== undefined) throw new Error(error)
    return value
  }
}

const folder = mkdtempSync(join(tmpdir(), 'troupe-rollback-'))
const chargesFile = join(folder, 'charges')
const programs = await createProject()
const machines = []
for (const name of ['a', 'b', 'c']) machines.push(new Machine(name, await freePort(), await freePort()))
const acknowledged = []
const failures = []
let orders = 0
try {
  await checkProcesses()
  await checkDrills()
  console.log('rollback: holds')
} catch (error) {
  console.error(`rollback: FAILED. The logs and the data are in ${folder}`)
  throw error
} finally {
  for (const machine of machines) machine.kill()
  programs.remove()
}
rmSync(folder, { recursive: true, force: true, maxRetries: 5 })

async function checkProcesses() {
  await Promise.all(machines.map((machine) => machine.start(1)))
  await machines[0].call('unfinished', [])
  // The order of the manual: the handlers come one release before their senders.
  for (const release of [2, 3, 2, 1]) {
    await deploy(release)
    await audit(release)
  }
  // Both in one release. Its rollback leaves work without a handler, which the status names, and the next update completes.
  await deploy(3)
  await deploy(1)
  await until(`the fault ${FAULT}`, async () => (await status()).includes(FAULT))
  console.log(`release 1 after release 3: the status has ${FAULT}`)
  await deploy(3)
  await audit(3)
  await until('a status without that fault', async () => !(await status()).includes(FAULT))
}

async function checkDrills() {
  const missesOf = async (from, to) => {
    const { stdout } = await promisify(execFile)(process.execPath, [programs.path('drill.ts'), from, to])
    console.log(`drill from release ${from} to ${to}, and back: ${stdout.trim()}`)
    return JSON.parse(stdout)
  }
  assert.deepEqual(await missesOf(1, 2), {})
  assert.deepEqual(await missesOf(2, 3), {})
  const { stage, operator } = await missesOf(1, 3)
  assert.equal(stage, 'rollback')
  assert.match(operator, new RegExp(FAULT))
}

async function deploy(release) {
  const sent = []
  const timer = setInterval(() => {
    const ready = machines.filter(({ isReady }) => isReady)
    const id = orders++
    const order = ready[id % ready.length].call('order', id)
    sent.push(
      order.then(
        () => acknowledged.push(id),
        (error) => failures.push(error.message),
      ),
    )
  }, 1_000 / ORDERS_PER_SECOND)
  try {
    for (const machine of machines) {
      await sleep(SERVE_MS)
      await machine.stop()
      await machine.start(release)
    }
  } finally {
    clearInterval(timer)
  }
  await Promise.all(sent)
}

async function audit(release) {
  await until('all orders to end', async () => (await machines[0].call('unfinished', acknowledged)).length === 0)
  const charged = readFileSync(chargesFile, 'utf8')
    .trim()
    .split('\n')
    .map((line) => Number(line.split(' ')[0]))
  const byValue = (a, b) => a - b
  assert.deepEqual(failures, [])
  assert.deepEqual(charged.sort(byValue), acknowledged.toSorted(byValue))
  console.log(`release ${release}: ${acknowledged.length} of ${orders} orders are booked and charged, each once`)
}

async function status() {
  const { out } = await called(['status', '--json'], { folder, env: { TROUPE_CONSOLE: machines[0].console } })
  return out
}

/** The template `entities`, with the shop as its program. */
async function createProject() {
  await called(['create', 'shop', '--template', 'entities', '--no-install'], { folder })
  const project = join(folder, 'shop')
  for (const file of ['main.ts', 'shop.ts', 'drill.ts'])
    copyFileSync(new URL(file, import.meta.url), join(project, 'src', file))
  mkdirSync(join(project, 'node_modules'))
  symlinkSync(fileURLToPath(new URL('../../..', import.meta.url)), join(project, 'node_modules/troupe'))
  return bundlePrograms([join(project, 'src/main.ts'), join(project, 'src/drill.ts')])
}

async function until(what, holds) {
  for (const endMs = performance.now() + PATIENCE_MS; !(await holds()); await sleep(250))
    assert.ok(performance.now() < endMs, `waited in vain for ${what}`)
}
