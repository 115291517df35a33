// [slow] [real time]
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import test from 'ava'
import { lockFile, unlockFile } from './file-lock.ts'

const onLinux = process.platform === 'linux' ? test : test.skip
const withCommand = spawnSync('flock', ['--version']).error === undefined ? onLinux : test.skip
const MODULE = JSON.stringify(import.meta.resolve('./file-lock.ts'))
const NO_PROGRAMS = { PATH: '/nonexistent' }

function newPath(t) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-lock-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  return join(folder, 'lock')
}

/** Starts a process that tries to lock the file, and keeps it. */
async function holder(t, path, env, ...flags) {
  const program = `
    import { lockFile } from ${MODULE}
    globalThis.lock = await lockFile(${JSON.stringify(path)}).catch((error) => error.message)
    console.log(typeof lock === 'string' ? lock : 'locked')
    process.stdin.resume()`
  const child = spawn(process.execPath, [...flags, '--input-type=module', '-e', program], { env })
  t.teardown(() => child.kill())
  const errors = child.stderr.toArray()
  const [said] = await once(child.stdout, 'data')
  const kill = async () => {
    child.kill('SIGKILL')
    await once(child, 'close')
    return (await errors).join('')
  }
  return { said: `${said}`.trim(), pid: child.pid, kill }
}

test('a process without programs excludes another one until it is killed, and prints no warning', async (t) => {
  const path = newPath(t)
  const first = await holder(t, path, NO_PROGRAMS)
  t.is(first.said, 'locked')
  t.regex((await holder(t, path, NO_PROGRAMS)).said, new RegExp(`^process ${first.pid} on `))
  t.is(await first.kill(), '')
  t.is((await holder(t, path, NO_PROGRAMS)).said, 'locked')
})

withCommand('the library and the command flock, which 0.5.0 uses, exclude each other', async (t) => {
  const byLibrary = [NO_PROGRAMS]
  const byCommand = [{ PATH: process.env.PATH }, '--no-experimental-ffi']
  for (const [first, second] of [
    [byLibrary, byCommand],
    [byCommand, byLibrary],
  ]) {
    const path = newPath(t)
    t.is((await holder(t, path, ...first)).said, 'locked')
    t.regex((await holder(t, path, ...second)).said, /^process \d+ on /)
  }
})

onLinux('a process that has no way to lock is refused', async (t) => {
  const { said } = await holder(t, newPath(t), NO_PROGRAMS, '--no-experimental-ffi')
  t.regex(said, /neither node:ffi nor the command flock.*install util-linux/)
})

test('a lock excludes another thread, and outlasts its attempt', async (t) => {
  const path = newPath(t)
  const lock = await lockFile(path)
  const program = `import(${MODULE})
    .then(({ lockFile }) => lockFile(${JSON.stringify(path)}))
    .then((owner) => process.getBuiltinModule('node:worker_threads').parentPort.postMessage(String(owner)))`
  const thread = new Worker(program, { eval: true, execArgv: [] })
  const [[owner]] = await Promise.all([once(thread, 'message'), once(thread, 'exit')])
  t.regex(owner, new RegExp(`^process ${process.pid} on `))
  t.is((await holder(t, path, NO_PROGRAMS)).said, owner)
  await unlockFile(lock)
})

onLinux('a lock that was given up is free, although a child process has a copy of the open file', async (t) => {
  const path = newPath(t)
  const lock = await lockFile(path)
  const child = spawn('cat', { stdio: ['pipe', 'ignore', 'ignore', lock.fd] })
  t.teardown(() => child.kill())

  await unlockFile(lock)

  t.is((await holder(t, path, NO_PROGRAMS)).said, 'locked')
})
