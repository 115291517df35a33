// [real time]
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { protocol } from '@troupe/core'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { nodeOptionsFor, startProcesses } from './start-processes.ts'

const STAYS = 'setInterval(() => {}, 1_000)'

function moduleOf(t, code) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe test #'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'main.mjs'), code)
  return join(folder, 'main.mjs')
}

async function started(t, module, names, options = {}) {
  const cluster = await startProcesses(module, names, { log: false, execArgv: [], ...options })
  t.teardown(() => cluster.stop())
  return cluster
}

function isRunning(pid) {
  try {
    process.kill(pid, 0)
    // In a container, nobody may collect an orphan that has ended.
    return process.platform !== 'linux' || !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'))
  } catch {
    return false
  }
}

async function untilEnded(pids) {
  while (pids.some(isRunning)) await sleep(20)
}

test('nodes have joined at the start, and keep their data through kills, restarts and a new node', async (t) => {
  t.timeout(240_000)
  const programs = await bundlePrograms([fileURLToPath(new URL('../testing/counter-main.ts', import.meta.url))])
  t.teardown(() => programs.remove())
  const env = { TROUPE_SECRET: 'sixteen bytes or more' }
  const cluster = await started(t, programs.path('counter-main.ts'), 3, { env })
  const system = await cluster.connect({ askTimeoutMs: 60_000, log: false })
  const ask = async (name, message) => (await system.find(protocol(`service-${name}`))).ask(message)

  t.deepEqual(await Promise.all(['n1', 'n2', 'n3'].map((name) => ask(name, 'members'))), [3, 3, 3])
  t.is(await ask('n1', 'add'), 1)
  await Promise.all(cluster.processes.map((one) => one.kill()))
  await Promise.all(cluster.processes.map((one) => one.restart()))
  await cluster.add('late')
  t.is(await ask('late', 'add'), 2)
  {
    await using _ended = cluster
    t.is(await cluster.get('late').kill('SIGTERM'), 0)
  }

  t.true(system.stopped)
  t.false(existsSync(cluster.folder))
})

slowTest('a process has started when its module has ended, and the module runs once', async (t) => {
  const module = moduleOf(
    t,
    `await new Promise((go) => setTimeout(go, 200)); console.log('loaded', process.argv[2]); ${STAYS}`,
  )
  symlinkSync(module, `${module}.link.mjs`)
  const one = (await started(t, `${module}.link.mjs`, 1, { args: ['a b'] })).get('n1')

  t.is((await one.waitFor(/loaded (.*)/))[1], 'a b')
  t.is(await one.kill(), null)
  t.like(one, { output: 'loaded a b\n', pid: null })
})

slowTest('a restart keeps the ports and the folder, and changes the given variables', async (t) => {
  const code = `const { NAME, PORT, NODE_PORT, DATA_FOLDER, SEEDS, RELEASE } = process.env
    console.error(JSON.stringify([RELEASE, NAME, 'http://127.0.0.1:' + PORT, 'ws://127.0.0.1:' + NODE_PORT, DATA_FOLDER, SEEDS])); ${STAYS}`
  const [a, b] = (await started(t, moduleOf(t, code), ['a', 'b'], { env: { RELEASE: '1' } })).processes
  const settings = async () => JSON.parse((await b.waitFor(/\[.*\]/))[0])
  const kept = ['b', b.url, b.address, b.folder, `${a.address},${b.address}`]
  const { pid } = b

  t.deepEqual(await settings(), ['1', ...kept])
  await b.restart({ RELEASE: '2' })
  t.deepEqual(await settings(), ['2', ...kept])
  t.false(isRunning(pid))
})

slowTest('a process does not inherit the backups of its parent', async (t) => {
  process.env.BACKUP_TO = 'production'
  t.teardown(() => delete process.env.BACKUP_TO)
  const cluster = await started(t, moduleOf(t, `console.log('to', process.env.BACKUP_TO); ${STAYS}`), 1)

  t.is((await cluster.get('n1').waitFor(/to (.*)/))[1], 'undefined')
})

slowTest('a process that fails at its start is reported with its output, and the others are killed', async (t) => {
  const code = `import { existsSync, readFileSync, writeFileSync } from 'node:fs'
    const file = new URL('pid', import.meta.url)
    ${STAYS}
    if (process.env.NAME === 'n1') writeFileSync(file, String(process.pid))
    else {
      while (!existsSync(file) || readFileSync(file).length === 0);
      throw new Error('no licence in ' + process.env.DATA_FOLDER)
    }`
  const module = moduleOf(t, code)

  const { message, output } = await t.throwsAsync(started(t, module, 2), { code: 'PROCESS_FAILED' })

  t.regex(message, /^process n2 has exited with code 1 during its start; its output ends with:.*no licence/s)
  t.false(isRunning(Number(readFileSync(join(module, '../pid'), 'utf8'))))
  t.false(existsSync(join(/Error: no licence in (.*)/.exec(output)[1], '..')))
})

slowTest('a wait ends with an error at the timeout, or when the process ends', async (t) => {
  const endless = moduleOf(t, `${STAYS}; await new Promise(() => {})`)
  await t.throwsAsync(started(t, endless, 1, { timeoutMs: 300 }), {
    message: /has not started: its module has not reached its end.*timeoutMs is 300/,
  })

  const cluster = await started(t, moduleOf(t, STAYS), 1)
  const waiting = t.throwsAsync(cluster.get('n1').waitFor(/never/), { message: /SIGKILL without printing \/never\// })
  await cluster.stop()
  await waiting
  await t.throwsAsync(cluster.get('n1').restart(), { message: /its cluster has stopped/ })
  await t.throwsAsync(cluster.add('late'), { message: /its cluster has stopped/ })
})

slowTest('a paused process handles its signal, and its own children end with it', async (t) => {
  const code = `import { spawn } from 'node:child_process'
    console.log('child', spawn(process.execPath, [...process.execArgv, '-e', '${STAYS}']).pid)
    process.on('SIGTERM', () => process.exit(7))`
  const one = (await started(t, moduleOf(t, code), 1)).get('n1')
  const [, child] = await one.waitFor(/child (\d+)/)

  one.pause()
  t.is(await one.kill('SIGTERM'), 7)
  await untilEnded([Number(child)])
})

for (const ending of ["process.kill(process.pid, 'SIGKILL')", 'process.exit()'])
  slowTest(`blocked processes, their children and their folder go after ${ending} in their parent`, async (t) => {
    const writer = `import { spawn } from 'node:child_process'
      import { mkdirSync, writeFileSync } from 'node:fs'
      const child = spawn(process.execPath, ['-e', '${STAYS}'])
      process.once('SIGUSR2', () => {
        mkdirSync(process.env.DATA_FOLDER)
        console.log('child', child.pid)
        for (let i = 0; ; i++) writeFileSync(process.env.DATA_FOLDER + '/' + (i % 100), '')
      })`
    const code = `import { startProcesses } from '${new URL('start-processes.ts', import.meta.url)}'
      const { processes, folder } = await startProcesses(${JSON.stringify(moduleOf(t, writer))}, 2, { log: false, execArgv: [] })
      const pids = processes.map(({ pid }) => pid)
      for (const pid of pids) process.kill(pid, 'SIGUSR2')
      for (const one of processes) pids.push(Number((await one.waitFor(/child (.+)/))[1]))
      process.stdout.write(JSON.stringify({ folder, pids }) + '\\n', () => ${ending})`
    const parent = spawn(process.execPath, [...nodeOptions, moduleOf(t, code)], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const { folder, pids } = JSON.parse((await once(createInterface({ input: parent.stdout }), 'line'))[0])

    await untilEnded(pids)
    for (let tries = 0; tries < 300 && existsSync(folder); tries++) await sleep(100)

    t.is(pids.length, 4)
    t.false(existsSync(folder))
  })

slowTest('a process that fails by itself is among the crashes, and a killed one is not', async (t) => {
  const reported = []
  const module = moduleOf(t, `process.on('SIGUSR2', () => process.exit(3)); ${STAYS}`)
  const cluster = await started(t, module, 2, { onCrash: (error) => reported.push(error) })
  const [failing, killed] = cluster.processes

  process.kill(failing.pid, 'SIGUSR2')
  await t.throwsAsync(failing.waitFor(/never/))
  await Promise.all([killed.kill(), failing.restart()])

  t.deepEqual(
    cluster.crashes.map(({ message }) => message),
    ['process n1 has exited with code 3; it has printed nothing'],
  )
  t.deepEqual(reported, cluster.crashes)
})

slowTest('a wait finds a prompt without a line end, and the end of megabytes of output', async (t) => {
  const code = `process.stdout.write('line of a chatty process, as a debug log has them\\n'.repeat(100_000) + 'ready> '); ${STAYS}`
  const one = (await started(t, moduleOf(t, code), 1, { timeoutMs: 20_000 })).get('n1')

  t.is((await one.waitFor(/ready> $/))[0], 'ready> ')
  await t.throwsAsync(one.waitFor('ready ('), { message: /pattern.*a regular expression/ })
})

slowTest('a name that is taken is refused with the way to start its process again', async (t) => {
  const cluster = await started(t, moduleOf(t, `if (process.env.NAME === 'bad') process.exit(1); ${STAYS}`), 1)

  await t.throwsAsync(cluster.add('bad'), { message: /exited with code 1/ })
  await t.throwsAsync(cluster.add('bad'), { message: /get\(name\)\.restart\(\)/ })
})

slowTest('a node that cannot join names the processes that are not running', async (t) => {
  const code = `globalThis[Symbol.for('troupe.child')].joins.push(process.env.NAME === 'n1' ? new Promise(() => ${STAYS}) : null)`

  await t.throwsAsync(started(t, moduleOf(t, code), 2, { timeoutMs: 5_000 }), {
    message: /n1 has not started: its node has not joined all processes \(not running: n2\)/,
  })
})

slowTest('the temporary folder goes when the parent is killed after its processes', async (t) => {
  const code = `import { startProcesses } from '${new URL('start-processes.ts', import.meta.url)}'
    const { processes, folder } = await startProcesses(${JSON.stringify(moduleOf(t, STAYS))}, 1, { execArgv: [] })
    await processes[0].kill()
    process.stdout.write(folder + '\\n', () => process.kill(process.pid, 'SIGKILL'))`
  const parent = spawn(process.execPath, [...nodeOptions, moduleOf(t, code)], { stdio: ['ignore', 'pipe', 'inherit'] })
  const [folder] = await once(createInterface({ input: parent.stdout }), 'line')

  for (let tries = 0; tries < 300 && existsSync(folder); tries++) await sleep(100)

  t.false(existsSync(folder))
})

slowTest('a folder that the caller names is kept', async (t) => {
  const module = moduleOf(t, STAYS)
  const cluster = await started(t, module, ['a'], { folder: join(module, '../data') })
  await cluster.stop()

  t.is(cluster.get('a').folder, join(module, '../data/a'))
  t.true(existsSync(cluster.folder))
})

test('invalid arguments are refused before a process starts', async (t) => {
  const module = moduleOf(t, STAYS)
  for (const names of [0, 1.5, 101, [], ['a', 'a'], ['../a'], 'abc'])
    await t.throwsAsync(startProcesses(module, names), { code: 'INVALID_OPTION' })
  await t.throwsAsync(startProcesses(`${module}x`, 1), { message: /module.*an existing file/ })
  await t.throwsAsync(startProcesses(module, 1, { args: [1] }), { message: /args.*an array of strings/ })
})

test('a process gets the loaders of its parent, but not its program or its debugger', (t) => {
  const own = [
    '--inspect=9229',
    '--import',
    'tsx',
    '--input-type',
    'module',
    '-e',
    'run()',
    '--env-file=.env',
    '--no-warnings',
  ]

  t.deepEqual(nodeOptionsFor('file:///main.ts', own), ['--import', 'tsx', '--no-warnings'])
})
