// [slow] [real time]
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { keyspace } from '@troupe/data'
import { freePort } from '@troupe/test-tools/free-port'
import { World } from '@troupe/testkit'
import test from 'ava'
import { checkFormerFolders } from './former-folders.ts'
import { startNode, startServer } from './index.ts'
import { mistakeIn } from './setting-mistakes.ts'
import { Settings } from './settings.ts'

const QUIET = { log: false, stopOnSignals: false }

function emptyFolder(t) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-settings-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

test('a variable that names a folder with data, in place of DATA_FOLDER, stops the start', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-settings-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  writeFileSync(join(folder, 'store-has.wallet'), '')
  const starting = startNode({
    env: { PORT: `${await freePort()}`, DATA_DIR: folder },
    log: false,
    stopOnSignals: false,
  })
  await t.throwsAsync(starting, {
    message: /DATA_DIR is no setting, but names a folder with data \(write DATA_FOLDER=/,
  })
})

test('a mistake that would lose the folder, the cluster, the backups or a rehearsal stops each start', async (t) => {
  const starts = [startNode, (options) => startServer({ ...options, server: createServer(), admit: () => null })]
  for (const [name, value, message] of [
    ...['DATA_FOLDR', 'DATA_FLODER', 'DATA_FOLDAR', 'DATAFOLDER', 'data-folder', 'TROUPE_DATA_FOLDER'].map((name) => [
      name,
      'volume',
      /write DATA_FOLDER.*kept its data in data/,
    ]),
    ['DATA_FLDR', '/data', /write DATA_FOLDER/],
    ['\uFEFFDATA_FOLDER', 'volume', /byte-order mark/],
    ['DATA_FOLDER', '"/data"', /quotes/],
    ['DATA_FOLDER', '~/data', /full path/],
    ['DATA_FOLDER', '/data # the volume', /comment/],
    ...['REHERSAL', 'REHEARSL', 'REHERSEL', 'rehearsal'].map((name) => [name, 'yes', /write REHEARSAL/]),
    ['set REHEARSAL', 'yes', /write NAME=value/],
    ...['BAKUP_TO', 'BACKUP_T0', 'BACKUP_OT', 'BACKUPS_TO'].map((name) => [name, 'backups', /write BACKUP_TO/]),
    ['BACKUP_TO', 's3:shop', /https:\/\/HOST\/BUCKET/],
    ['BACKUP_KEEP', '7', /"BACKUP_TO" must be set, because BACKUP_KEEP is/],
    ['SEED', 'ws://127.0.0.1:7001', /write SEEDS/],
  ])
    for (const start of starts)
      await t.throwsAsync(start({ ...QUIET, env: { [name]: value } }), { code: 'INVALID_OPTION', message }, name)
})

test('a variable of the program stops no start, and an empty setting says that a similar one is such', (t) => {
  const own = {
    ...{ DATA_DIR: '/data', DATA_HOLDER: 'ada', DATA_LOADER: './load.js', DATA_FOLDERS: '3', DATA_FOLDER_ID: 'x' },
    ...{ BACKUP_TZ: 'Europe/Berlin', BACKUP_DB: '/var/db', BACKUP_TOKEN: 'x', BACKUP_TTL: '7', BACKUP_DIR: '/mnt' },
    ...{ SEED: '42', FEEDS: 'wss://example.org', REHEARSALS: '12', REVERSAL: 'true', REHERSAL: 'no' },
  }
  for (const setting of ['DATA_FOLDER', 'BACKUP_TO', 'REHEARSAL', 'SEEDS']) t.is(mistakeIn(own, setting), null)
  t.is(mistakeIn({ BACKUPS_TO: '/mnt', BACKUP_TO: '' }, 'BACKUP_TO'), null)
  t.is(new Settings('startNode', { BACKUP_TO: '', BACKUP_KEEP: '7' }).backups(), null)
})

test('a setting that Node loses in an env file stops the start', async (t) => {
  const cwd = emptyFolder(t)
  writeFileSync(join(cwd, 'node.env'), Buffer.from('\uFEFFREHEARSAL=yes\r\n', 'utf16le'))
  const program = `import { startNode } from ${JSON.stringify(import.meta.resolve('./index.ts'))}; await startNode()`
  const flags = ['--conditions=@troupe/source', '--env-file=node.env', '--input-type=module', '-e', program]
  const started = promisify(execFile)(process.execPath, flags, { cwd, env: { PORT: `${await freePort()}` } })
  t.regex((await t.throwsAsync(started)).stderr, /"REHEARSAL" must be corrected \(Node misreads node\.env/)
})

test('a missing folder of BACKUP_TO stops the start, and is not created', async (t) => {
  const BACKUP_TO = join(emptyFolder(t), 'shop')
  const env = { PORT: `${await freePort()}`, DATA_FOLDER: emptyFolder(t), BACKUP_TO }
  await t.throwsAsync(startNode({ ...QUIET, env }), { message: /existing folder \(ENOENT: mount its share/ })
  t.false(existsSync(BACKUP_TO))
})

test('startServer refuses the option seeds in place of SEEDS', async (t) => {
  const options = { ...QUIET, server: createServer(), admit: () => null, seeds: ['ws://127.0.0.1:1'], env: {} }
  await t.throwsAsync(startServer(options), { message: /"SEEDS" must be set in place of the option "seeds"/ })
})

test('a new default folder beside one with data is refused, unless the node joins its cluster', async (t) => {
  const data = emptyFolder(t)
  const former = await startNode({ ...QUIET, env: { PORT: `${await freePort()}`, DATA_FOLDER: join(data, '7001') } })
  await keyspace(former, 'rows', { shards: 1 }).put('tea', 450, { timeoutMs: 60_000 })
  await former.stop()
  mkdirSync(join(data, '2024', 'photos'), { recursive: true })
  const refusalOf = async (port, seeds, peers = []) => {
    const world = new World({ seed: 1 })
    for (const name of ['a', ...peers]) world.add(name, (node) => node.createSystem({ seeds: node.others, log: false }))
    await world.start()
    let refusal = null
    checkFormerFolders(world.nodes.get('a').system, new Settings('startNode', {}), join(data, port), seeds).then(
      () => (refusal = ''),
      (error) => (refusal = error.message),
    )
    while (refusal === null) await world.advance(100)
    return refusal
  }
  const NEW = ['ws://127.0.0.1:7002', 'ws://127.0.0.1:7003']
  t.regex(await refusalOf('7002', []), /data in \S+7001 .*DATA_FOLDER=\S+7001; .*DATA_FOLDER=\S+7002/)
  t.regex(await refusalOf('7002', NEW, ['host-7003']), /DATA_FOLDER/)
  t.regex(await refusalOf('7002', ['ws://db-2:7001']), /DATA_FOLDER/)
  t.is(await refusalOf('7002', ['ws://127.0.0.1:7001']), '')
  t.is(await refusalOf('7002', NEW, ['host-7001']), '')
  t.is(await refusalOf('7002', NEW, ['web']), '')
  t.is(await refusalOf('7001', []), '')
})
