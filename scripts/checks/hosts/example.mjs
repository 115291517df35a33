// `npm run check:example`: installs the packed package in an empty project, and runs examples/in-a-page there in one process, in
// several, on separate hosts and under AVA. The hosts are network namespaces, which need Linux, root and the command `ip`.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { InstalledProject } from './installed-project.mjs'

const EXAMPLE = 'examples/in-a-page'
const HOSTS = ['a', 'b', 'c', 'd', 'caller']

const project = new InstalledProject({ hosts: HOSTS.length, packages: ['ava', 'tsx'] })
const { folder, namespaces } = project

copyExample()
await check('one process', start('main.ts'))
await check('several processes', start('main.ts', ['--on', 'processes']))
await checkHosts()
console.log('\n# AVA')
project.run('npx', 'ava', `${EXAMPLE}/cluster.test.ts`)
console.log('\nthe example runs in all four ways')

/** Follows examples/README.md and the guide to AVA. */
function copyExample() {
  const read = (file) => readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')
  writeFileSync(
    join(folder, 'ava.config.js'),
    /^\/\/ ava\.config\.js$.+?(?=^```)/ms.exec(read('docs/guides/ava.md'))[0],
  )
  cpSync(join(folder, 'node_modules/troupe/examples'), join(folder, 'examples'), { recursive: true })
}

/** Acts as the operator whom `--on hosts` asks to kill and start servers. */
async function checkHosts() {
  const seeds = [0, 1, 2].map((number) => namespaces.at(number)).map(({ host, port }) => `ws://${host}:${port}`)
  const common = { SEEDS: seeds.join(), TROUPE_SECRET: randomBytes(32).toString('hex') }
  const startOn = (name, file, args) => {
    const { wrapper, host, port } = namespaces.at(HOSTS.indexOf(name))
    return start(file, args, wrapper, { ...common, NAME: name, HOST: host, PORT: port, DATA_FOLDER: `data/${name}` })
  }
  const servers = new Map()
  const addServer = (name) => servers.set(name, startOn(name, 'server.ts', ['--replication', 'synchronous']))
  for (const name of ['a', 'b', 'c']) addServer(name)
  await check('separate hosts', startOn('caller', 'main.ts', ['--on', 'hosts', '--balancing', 'hash']), (line) => {
    const [, victim] = /kill -9 the server (\w+)/.exec(line) ?? []
    if (victim !== undefined) servers.get(victim).kill('SIGKILL')
    if (line.includes('start server.ts')) addServer('d')
  })
  for (const server of servers.values()) server.kill('SIGKILL')
}

async function check(title, child, onLine = () => {}) {
  console.log(`\n# ${title}`)
  const exited = once(child, 'exit')
  let output = ''
  for await (const line of createInterface(child.stdout)) {
    console.log(line)
    output += `${line}\n`
    onLine(line)
  }
  assert.deepEqual(await exited, [0, null])
  assert.match(output, /^one is added .* d [1-9]\d*%$/m)
  assert.match(output, /^lost writes: 0 of [1-9]\d+ acknowledged$/m)
}

function start(file, args = [], wrapper = [], env = {}) {
  return project.start([...wrapper, process.execPath, '--import=tsx', `${EXAMPLE}/${file}`, ...args], env)
}
