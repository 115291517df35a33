// [slow] [release] [real time]
// Checks the files on the pages of docs/operate with the programs that read them, and runs the nodes of the page on systemd.
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { randomBytes, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseEnv } from 'node:util'
import type { ClusterView } from '@troupe/console/internal'
import { freePort } from '@troupe/test-tools/free-port'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { projectOf } from '@troupe/test-tools/page-code'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { StatefulSet } from 'kubernetes-models/apps/v1'
import { PodDisruptionBudget } from 'kubernetes-models/policy/v1'
import { Service } from 'kubernetes-models/v1'
import { parse, parseAllDocuments } from 'yaml'
import { called, emptyFolder } from './testing/called.ts'

type Settings = Record<string, string>

const textOf = (page: string): string =>
  readFileSync(new URL(`../../../docs/operate/${page}.md`, import.meta.url), 'utf8')

/** @returns the code block of the page whose first line contains `start` */
function blockOf(page: string, start: string): string {
  const blocks = [...textOf(page).matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, code]) => code!)
  return blocks.find((code) => code.split('\n')[0]!.includes(start))!
}

function testWith(
  programs: readonly string[],
  title: string,
  body: (t: ExecutionContext) => void | Promise<void>,
): void {
  const missing = programs.find((program) => !isInstalled(program))
  if (missing === undefined) slowTest(title, body)
  else test.skip(`${title} [needs ${missing}]`, () => {})
}

/** Version 1 of Compose, which older distributions ship, reads another format. */
function isInstalled(program: string): boolean {
  const { error, stdout } = spawnSync(program, ['--version'], { encoding: 'utf8' })
  return error === undefined && !stdout.startsWith('docker-compose version 1.')
}

/** Runs the commands of secure.md with the names that a page gives. */
function createCertificate(page: string, folder: string): X509Certificate {
  const [names] = /NAMES=[^`]+/.exec(textOf(page))!
  mkdirSync(folder, { recursive: true })
  execFileSync('sh', ['-ec', blockOf('secure', 'NAMES=').replace(/NAMES=.+/, names)], { cwd: folder, stdio: 'pipe' })
  return new X509Certificate(readFileSync(join(folder, 'node.pem')))
}

/** The nodes must have known settings, advertise exactly the seeds, and be named in the page's certificate. */
function checkNodes(t: ExecutionContext, page: string, nodes: readonly Settings[]): void {
  const certificate = createCertificate(page, emptyFolder(t))
  for (const node of nodes) {
    for (const name of Object.keys(node)) t.true(textOf('settings').includes(`\`${name}\``), name)
    t.is(node.SEEDS, nodes.map(({ ADVERTISE }) => ADVERTISE).join())
    t.truthy(certificate.checkHost(new URL(node.ADVERTISE!).hostname))
  }
}

testWith(['openssl'], 'the nodes of compose.md fit each other and their certificate', (t) => {
  const { services } = parse(blockOf('compose', 'compose.yaml'), { merge: true })
  const nodes = Object.values<{ environment: Settings }>(services).map(({ environment }) => environment)
  checkNodes(t, 'compose', nodes)
})

testWith(['docker-compose'], 'Docker Compose accepts the file of compose.md', (t) => {
  const cwd = emptyFolder(t)
  writeFileSync(join(cwd, 'compose.yaml'), blockOf('compose', 'compose.yaml'))
  writeFileSync(join(cwd, '.env'), 'TROUPE_SECRET=secret\nCONSOLE_TOKEN=token\n')
  const { status, stdout, stderr } = spawnSync('docker-compose', ['config'], { cwd, encoding: 'utf8' })
  t.deepEqual([status, stderr], [0, ''])
  t.like(parse(stdout).services.c, { environment: { NAME: 'c', TROUPE_SECRET: 'secret' }, stop_grace_period: '1m15s' })
})

testWith(['openssl'], 'the objects of kubernetes.md fit their schemas, each other and their certificate', (t) => {
  const objects = parseAllDocuments(blockOf('kubernetes', 'shop.yaml')).map((document) => document.toJS())
  const models = { Service, StatefulSet, PodDisruptionBudget }
  for (const object of objects) t.notThrows(() => new models[object.kind as 'Service'](object).validate())

  const { metadata, spec } = objects.find(({ kind }) => kind === 'StatefulSet')
  const env: { name: string; value?: string }[] = spec.template.spec.containers[0].env
  const settingsOf = (pod: string): Settings =>
    Object.fromEntries(env.map(({ name, value = '' }) => [name, value.replace('$(NAME)', pod)]))
  const pods = Array.from({ length: spec.replicas }, (_, i) => settingsOf(`${metadata.name}-${i}`))
  checkNodes(t, 'kubernetes', pods)
})

testWith(['systemd-analyze'], 'systemd finds no fault in the unit of systemd.md', (t) => {
  const folder = emptyFolder(t)
  // systemd looks for the program.
  const unit = blockOf('systemd', 'shop@.service').replace('/usr/bin/node', process.execPath)
  writeFileSync(join(folder, 'shop@.service'), unit)
  const args = ['verify', '--man=no', join(folder, 'shop@1.service')]
  const { status, stderr } = spawnSync('systemd-analyze', args, { encoding: 'utf8' })
  t.deepEqual([status, stderr], [0, ''])
})

testWith(['nginx', 'openssl'], 'nginx accepts the file of deploy.md', async (t) => {
  const folder = emptyFolder(t)
  createCertificate('systemd', folder)
  const site = blockOf('deploy', 'shop.conf')
    .replace('/etc/shop/site/cert.pem', 'node.pem')
    .replace('/etc/shop/site/key.pem', 'node.key')
    .replace('listen 443', `listen 127.0.0.1:${await freePort()}`)
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  const config = `pid nginx.pid; events {} http { access_log off; ${paths.join(' ')}\n${site}}`
  writeFileSync(join(folder, 'nginx.conf'), config)
  const args = ['-t', '-e', 'stderr', '-p', folder, '-c', 'nginx.conf']
  const { status, stderr } = spawnSync('nginx', args, { encoding: 'utf8' })
  t.is(status, 0, stderr)
})

testWith(['promtool'], 'Prometheus accepts the files of monitor.md, and each alert fires for its cause', (t) => {
  const cwd = emptyFolder(t)
  const alert = (alertname: string, series: Settings, labels: Settings) => ({
    interval: '1m',
    input_series: Object.entries(series).map(([series, value]) => ({ series, values: `${value}x20` })),
    alert_rule_test: ['DataOutOfService', 'ClusterDegraded', 'BackupTooOld'].map((name) => ({
      alertname: name,
      eval_time: '15m',
      exp_alerts: name === alertname ? [{ exp_labels: labels }] : [],
    })),
  })
  const up = { troupe_faults: '0' }
  const fault = (severity: string) => ({ ...up, [`troupe_fault{severity="${severity}",kind="k",subject="s"}`]: '1' })
  const tests = [
    alert('DataOutOfService', fault('critical'), { kind: 'k', subject: 's' }),
    alert('DataOutOfService', { up: '0' }, {}),
    alert('ClusterDegraded', fault('warning'), { kind: 'k', subject: 's' }),
    alert('BackupTooOld', { ...up, 'troupe_backup_age_seconds{name="n"}': '8000' }, { name: 'n' }),
    alert('none', fault('notice'), {}),
  ]
  for (const file of ['prometheus.yml', 'shop-rules.yml']) writeFileSync(join(cwd, file), blockOf('monitor', file))
  writeFileSync(join(cwd, 'shop-token'), 'token')
  writeFileSync(join(cwd, 'tests.yml'), JSON.stringify({ rule_files: ['shop-rules.yml'], tests }))

  for (const command of ['check config prometheus.yml', 'test rules tests.yml']) {
    const { status, stdout, stderr } = spawnSync('promtool', command.split(' '), { cwd, encoding: 'utf8' })
    t.is(status, 0, stdout + stderr)
  }
})

/** @returns the environment that systemd gives each instance, with its files in `folder` and with free ports */
async function instancesOf(folder: string): Promise<Settings[]> {
  const ofUnit = blockOf('systemd', 'shop@.service').match(/(?<=^Environment=).+/gm)!
  const ofFile = blockOf('systemd', '/etc/shop/env').replaceAll('RANDOM', () => randomBytes(32).toString('hex'))
  const texts = ['1', '2', '3'].map((i) => `${ofUnit.join(' ').replaceAll(' ', '\n').replaceAll('%i', i)}\n${ofFile}`)
  const PORT = /\b(?:700|808|900)\d\b/g
  const ports = new Map<string, number>()
  for (const port of new Set(texts.join().match(PORT))) ports.set(port, await freePort())
  return texts
    .map((text) => text.replace(PORT, (port) => String(ports.get(port))).replaceAll('=/', `=${folder}/`))
    .map((text) => parseEnv(text) as Settings)
}

testWith(['openssl'], 'the nodes of systemd.md serve over TLS, report a kill, and restore their backup', async (t) => {
  t.timeout(170_000)
  const cwd = projectOf(t, { 'src/main.ts': blockOf('deploy', 'src/main.ts') })
  createCertificate('systemd', join(cwd, 'etc/shop/tls'))
  const instances = await instancesOf(cwd)
  const { CONSOLE_PORT, CONSOLE_TOKEN, BACKUP_TO } = instances[0]!
  mkdirSync(BACKUP_TO!, { recursive: true })
  const startAll = (settingsOf: (instance: Settings) => Settings) =>
    instances.map((instance) => {
      const env = { ...instance, ...settingsOf(instance) }
      const node = spawn(process.execPath, [...nodeOptions, 'src/main.ts'], { cwd, env, stdio: 'ignore' })
      const ended = once(node, 'close')
      const kill = async (): Promise<void> => {
        node.kill('SIGKILL')
        await ended
      }
      t.teardown(kill)
      return { kill }
    })
  // After a timeout of the test, an endless wait would keep this file from ending.
  const ended = new AbortController()
  t.teardown(() => ended.abort())
  const until = async (holds: () => boolean | Promise<boolean>): Promise<void> => {
    while (!(await holds())) await sleep(200, undefined, { signal: ended.signal })
  }
  const status = () =>
    called(['status', '--json', '--url', `http://127.0.0.1:${CONSOLE_PORT}`, '--token', CONSOLE_TOKEN!])
  const isComplete = async (): Promise<boolean> => {
    const { status: code, out } = await status()
    return code === 0 && (JSON.parse(out) as ClusterView).nodes.length === 3
  }
  const visit = async (i: number) => (await fetch(`http://127.0.0.1:${instances[i]!.PORT}`)).text()
  const backups = () => readdirSync(BACKUP_TO!).filter((name) => /\.backup$/.test(name))

  const nodes = startAll(() => ({ BACKUP_CRON: '*/2 * * * * *' }))
  await until(isComplete)
  t.deepEqual([await visit(0), await visit(1), await visit(2)], ['1\n', '2\n', '3\n'])
  // The next backup may have started before the last visit.
  const before = backups().length
  await until(() => backups().length >= before + 2)

  await nodes[2]!.kill()
  await until(async () => (await status()).out.includes('"kind":"replicas-missing"'))
  for (const { kill } of nodes) await kill()

  startAll(({ DATA_FOLDER }) => ({ DATA_FOLDER: `${DATA_FOLDER}-empty` }))
  await until(isComplete)
  t.is(await visit(2), '4\n')
})
