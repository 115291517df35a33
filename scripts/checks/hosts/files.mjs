// `npm run check:files`: runs `troupe files serve` from the packed package on separate hosts, through a rolling restart and on full
// disks. It needs what installed-project.mjs needs, and rclone, litmus, nginx, curl and loop devices.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { InstalledProject } from './installed-project.mjs'

const MIB = 2 ** 20
const DISK_BYTES = 128 * MIB
const FILLER_BYTES = 8 * MIB
/** Files that lie in their names, in one block, and in several. */
const SIZES = [100, 8_000, 50_000, 700_000, 3 * MIB + 1]
const FILES = 20
const [GATEWAY_PORT, CONSOLE_PORT] = [4480, 4481]
const BALANCER = '127.0.0.1:4480'
const PASSWORD = randomBytes(16).toString('hex')

/** Hosts by their numbers. Two clusters let the other checks run while deleted files wait for their collection. */
const RESTARTED = [0, 1, 2]
const FILLED = [3, 4, 5]
const CLIENT = 6

const project = new InstalledProject({ hosts: CLIENT + 1 })
const nodes = new Map()

await configureRclone()
await fillAndDelete()
await startCluster(RESTARTED)
await startBalancer()
await syncDuringRestart()
await litmus()
await writeAgain()
report('the file system has passed')
process.exit(0)

async function fillAndDelete() {
  for (const host of FILLED) project.mountDisk(`data/${host}`, DISK_BYTES)
  await startCluster(FILLED)
  writeRandom('kept/file', MIB)
  await rclone('sync', 'kept', 'small:kept')
  let stored = 0
  let status = await putFiller(stored)
  while (status === 201) status = await putFiller(++stored)
  assert.equal(status, 507)
  assert.ok(stored * FILLER_BYTES >= DISK_BYTES / 2, `only ${stored} files have filled the disks`)

  writeRandom('edited/file', 2 * FILLER_BYTES)
  await assert.rejects(rclone('sync', '--log-file=refused.log', 'edited', 'small:kept'))
  await rclone('check', '--download', 'kept', 'small:kept')
  await rclone('purge', 'small:filler')
  report(`${stored} files have filled the disks; a refused upload has kept the old version; the files are deleted`)
}

async function writeAgain() {
  await until('deleted files free their space', 240, async () => (await putFiller(0)) === 201)
  // The first free space does not mean that the collection has ended.
  await until('a quarter of a disk can be written', 30, async () => (await putFiller(1, DISK_BYTES / 4)) === 201)
  await rclone('sync', 'edited', 'small:kept')
  await rclone('check', '--download', 'edited', 'small:kept')
  report('the disks take files again')
}

function putFiller(number, sizeBytes = FILLER_BYTES) {
  writeRandom('filler', sizeBytes)
  return statusOf(CLIENT, '-u', `files:${PASSWORD}`, '-T', 'filler', `http://${gatewayOf(FILLED[0])}/filler/${number}`)
}

async function syncDuringRestart() {
  let syncs = 0
  let isRestarting = true
  const editAndSync = async () => {
    for (let i = 0; i < FILES; i++) writeRandom(`photos/${i % 3}/${i}`, SIZES[i % SIZES.length])
    // Every other sync replaces the files in place.
    const backup = syncs++ % 2 === 0 ? ['--backup-dir', 'files:replaced'] : []
    await rclone('sync', '--checksum', '--create-empty-src-dirs', ...backup, 'photos', 'files:photos')
    await rclone('check', '--download', 'photos', 'files:photos')
  }
  const keepSyncing = async () => {
    while (isRestarting) await editAndSync()
  }
  const restart = async () => {
    for (const host of RESTARTED) {
      nodes.get(host).kill('SIGTERM')
      assert.deepEqual(await once(nodes.get(host), 'exit'), [0, null])
      const before = syncs
      await until('a sync ends without the host', 60, () => syncs > before)
      await startNode(host, RESTARTED)
    }
    isRestarting = false
  }
  await editAndSync()
  await Promise.all([keepSyncing(), restart()])
  for (const host of RESTARTED)
    await rclone('check', '--download', `--webdav-url=http://${gatewayOf(host)}`, 'photos', 'files:photos')
  report(
    `${syncs} syncs of ${FILES} edited files around a rolling restart had no error, and each host returns every byte`,
  )
}

async function litmus() {
  const output = await outputOf(CLIENT, 'litmus', `http://${gatewayOf(RESTARTED[0])}/`, 'files', PASSWORD)
  assert.equal(output.match(/ passed, 0 failed/g)?.length, 5, output)
  report('all five suites of litmus pass')
}

function startCluster(hosts) {
  return Promise.all(hosts.map((host) => startNode(host, hosts)))
}

async function startNode(number, cluster) {
  const { wrapper, host, port } = project.namespaces.at(number)
  const seeds = cluster.map((seed) => `ws://${project.namespaces.at(seed).host}:${port}`)
  const child = project.start([...wrapper, 'node_modules/.bin/troupe', 'files', 'serve'], {
    NAME: `host${number}`,
    HOST: host,
    PORT: port,
    SEEDS: seeds.join(),
    DATA_FOLDER: `data/${number}/files`,
    TROUPE_SECRET: PASSWORD.repeat(2),
    CONSOLE_PORT,
    FILES_HOST: host,
    FILES_PASSWORD: PASSWORD,
  })
  child.stdout.resume()
  nodes.set(number, child)
  const isReady = async () => (await statusOf(number, `http://127.0.0.1:${CONSOLE_PORT}/readyz`)) === 200
  await until(`host${number} is ready`, 90, isReady)
}

async function startBalancer() {
  const servers = RESTARTED.map((host) => `server ${gatewayOf(host)} max_fails=0;`)
  const location = /location[^}]*}/.exec(guideBlock('nginx'))[0].replace('127.0.0.1:4480', 'gateways')
  const site = `upstream gateways { ${servers.join(' ')} } server { listen ${BALANCER}; client_max_body_size 0; ${location} }`
  const config = `daemon off; master_process off; pid nginx.pid; error_log stderr crit; events {} http { access_log off; ${site} }`
  writeFileSync(join(project.folder, 'nginx.conf'), config)
  project.start([
    ...project.namespaces.at(CLIENT).wrapper,
    'nginx',
    '-e',
    'stderr',
    '-p',
    project.folder,
    '-c',
    'nginx.conf',
  ])
  await until('nginx listens', 10, async () => (await statusOf(CLIENT, `http://${BALANCER}`)) === 401)
}

async function configureRclone() {
  const obscured = (await rclone('obscure', PASSWORD)).trim()
  const remote = (name, address) =>
    guideBlock('ini')
      .replace('[files]', `[${name}]`)
      .replace(/https:.*/, `http://${address}`)
      .replace('OBSCURED', obscured)
  writeFileSync(join(project.folder, 'rclone.conf'), remote('files', BALANCER) + remote('small', gatewayOf(FILLED[0])))
}

function guideBlock(language) {
  const guide = readFileSync(new URL('../../../docs/files-gateway.md', import.meta.url), 'utf8')
  return guide.split(`\`\`\`${language}\n`)[1].split('```')[0]
}

function gatewayOf(host) {
  return `${project.namespaces.at(host).host}:${GATEWAY_PORT}`
}

/** Without a second pass, any error that rclone logs fails the command. */
function rclone(...args) {
  return outputOf(CLIENT, 'rclone', '--config=rclone.conf', '--quiet', '--retries=1', ...args)
}

/** @returns 0 without an answer */
function statusOf(host, ...args) {
  return outputOf(host, 'curl', '-s', '-o', '/dev/null', '-w', '%{http_code}', ...args).then(Number, () => 0)
}

async function outputOf(host, ...command) {
  const child = project.start([...project.namespaces.at(host).wrapper, ...command])
  const [output, [status]] = await Promise.all([text(child.stdout), once(child, 'exit')])
  assert.equal(status, 0, `${command.join(' ')} has failed\n${output}`)
  return output
}

function writeRandom(path, sizeBytes) {
  mkdirSync(join(project.folder, path, '..'), { recursive: true })
  writeFileSync(join(project.folder, path), randomBytes(sizeBytes))
}

async function until(what, seconds, isTrue) {
  const deadlineMs = performance.now() + 1_000 * seconds
  while (!(await isTrue())) {
    assert.ok(performance.now() < deadlineMs, `expected within ${seconds} s: ${what}`)
    await sleep(1_000)
  }
}

function report(line) {
  console.log(`${Math.round(process.uptime())} s: ${line}`)
}
