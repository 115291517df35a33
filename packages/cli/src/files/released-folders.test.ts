// [slow] [real time] [release]
import { execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { freePort } from '@troupe/test-tools/free-port'
import { releasedProgram } from '@troupe/test-tools/released-program'
import test from 'ava'

/** The second one has blocks, and the first one is kept with its name. */
const FILES = { 'small.txt': randomBytes(100), 'folder/large.bin': randomBytes(3_000_000) }

let root = ''
let programs = null
const ports = {}
const running = new Set()

const seedsOf = (...names) => names.map((name) => `ws://127.0.0.1:${ports[name]}`).join()

/** Runs `troupe files serve`. */
function serve(program, folder, name, SEEDS) {
  const env = { NAME: name, PORT: `${ports[name]}`, SEEDS, FILES_PORT: '0', DATA_FOLDER: join(root, folder, name) }
  const console = { CONSOLE_PORT: `${ports[`console ${name}`]}`, ALLOW_ACTIONS: 'yes' }
  const child = spawn(process.execPath, [program, 'files', 'serve'], { env: { ...env, ...console } })
  const exit = once(child, 'exit')
  let output = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (output += text))
  const host = {
    async prints(pattern) {
      while (!pattern.test(output)) {
        if (child.exitCode !== null) throw new Error(`${name} has ended: ${output}`)
        await sleep(100)
      }
      return pattern.exec(output)
    },
    /** Repeats a request until `isLast` accepts its response. */
    async send(path, init, isLast = ({ ok }) => ok) {
      const [, url] = await host.prints(/gateway: (\S+)/)
      for (; ; await sleep(200)) {
        const response = await fetch(`${url}/${path}`, init)
        const body = Buffer.from(await response.arrayBuffer())
        if (isLast(response)) return body
      }
    },
    async stop(signal = 'SIGTERM') {
      child.kill(signal)
      await exit
      running.delete(host)
    },
  }
  running.add(host)
  return host
}

const killAll = () => Promise.all([...running].map((host) => host.stop('SIGKILL')))

function serveAll(folder, names, seeds) {
  return [...names].map((name) => serve(programs.path('command.ts'), folder, name, seeds))
}

async function isWhole(t, host) {
  for (const [path, content] of Object.entries(FILES)) t.true(content.equals(await host.send(path)), path)
  await host.send('later.bin', { method: 'PUT', body: randomBytes(100_000) })
}

// Hosts of the previous release store the files, with two retired nodes among three seeds. They stop one after the other.
test.before(async (t) => {
  t.timeout(300_000)
  const cache = fileURLToPath(new URL('../../node_modules/.cache', import.meta.url))
  mkdirSync(cache, { recursive: true })
  root = mkdtempSync(join(cache, 'files-'))
  for (const name of ['a', 'b', 'c', 'retired', 'gone', 'console a', 'console b', 'console c'])
    ports[name] = await freePort()
  writeFileSync(join(root, 'main.ts'), "import { main } from '@troupe/cli'\nawait main()")
  const released = await releasedProgram(join(root, 'main.ts'), root)
  programs = await bundlePrograms([fileURLToPath(new URL('../command.ts', import.meta.url))])

  const hosts = [...'abc'].map((name) => serve(released, 'written', name, seedsOf('a', 'retired', 'gone')))
  for (const host of hosts) await host.send('')
  for (const [path, body] of Object.entries(FILES)) await hosts[0].send(path, { method: 'PUT', body })
  for (;;) {
    const { isWhole, nodes } = JSON.parse(await hosts[0].send('?cluster'))
    if (isWhole && nodes.length === 3) break
    await sleep(500)
  }
  for (const host of hosts) await host.stop()
})

test.afterEach.always(killAll)

test.after.always(async () => {
  await killAll()
  programs?.remove()
  rmSync(root, { recursive: true, force: true })
})

const copy = (folder) => cpSync(join(root, 'written'), join(root, folder), { recursive: true })

test.serial(
  'a file system of the previous release with retired seeds names the step, and then opens whole',
  async (t) => {
    t.timeout(300_000)
    copy('retired')
    const [waiting] = serveAll('retired', 'abc', seedsOf('a', 'retired', 'gone'))
    const [line] = await waiting.prints(/waiting to form a cluster: this node needs a majority.*/)
    t.regex(line, new RegExp(`does not reach .*${ports.retired}.*SEEDS`))
    await killAll()

    await isWhole(t, serveAll('retired', 'abc', seedsOf('a', 'b', 'c'))[0])
  },
)

test.serial('a file system of the previous release opens whole without the host that stopped last', async (t) => {
  t.timeout(300_000)
  copy('missing')
  await isWhole(t, serveAll('missing', 'ab', seedsOf('a', 'b', 'c'))[0])
})

test.serial('a file system whose last host has served alone names the ways out, which open it whole', async (t) => {
  t.timeout(300_000)
  copy('alone')
  const seeds = seedsOf('a', 'b', 'c')
  const hosts = serveAll('alone', 'abc', seeds)
  for (const host of hosts) await isWhole(t, host)
  for (const host of hosts) await host.stop()

  const [first] = serveAll('alone', 'ab', seeds)
  const { error } = JSON.parse(await first.send('small.txt', {}, ({ status }) => status === 503))
  t.regex(error.advice, /stopped last.*Recovery from folders/)
  await killAll()
  cpSync(join(root, 'alone'), join(root, 'lost'), { recursive: true })
  await isWhole(t, serveAll('alone', 'abc', seeds)[0])
  await killAll()

  // Without the folder of that host: new folders get the blocks and the recovered names of the other two.
  const troupe = (...args) =>
    promisify(execFile)(process.execPath, [programs.path('command.ts'), ...args], { cwd: root })
  await troupe('recover', 'lost/a', 'lost/b', '--to', 'recovered.backup')
  for (const name of 'ab') {
    mkdirSync(join(root, 'recovered', name), { recursive: true })
    renameSync(join(root, 'lost', name, 'blocks'), join(root, 'recovered', name, 'blocks'))
  }
  const recovered = serveAll('recovered', 'abc', seeds)
  for (const host of recovered) await host.prints(/gateway: /)
  await troupe('restore', 'recovered.backup', '--url', `http://127.0.0.1:${ports['console a']}`)
  await isWhole(t, recovered[0])
})
