import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants } from 'node:fs'
import { type FileHandle, open, readFile } from 'node:fs/promises'
import { constants as host, hostname } from 'node:os'
import { getSystemErrorName } from 'node:util'
import { toError } from './errors.ts'
import { fileMode } from './private-files.ts'

/** Takes an exclusive lock without waiting, or gives it up. @returns false if another open file has it */
type Flock = (descriptor: number, action: keyof typeof OPERATIONS) => boolean | Promise<boolean>

const LOCK_EX = 2
const LOCK_NB = 4
const LOCK_UN = 8
/** By the options of the command flock(1). */
const OPERATIONS = { '-n': LOCK_EX | LOCK_NB, '-u': LOCK_UN }

/**
 * Opens a file only if nobody else has it open in this way. Node passes the flags on but does not name these: `O_EXLOCK` of
 * macOS and the BSDs, and `UV_FS_O_EXLOCK` of libuv on Windows. Linux has none.
 *
 * @see https://docs.libuv.org/en/v1.x/fs.html
 */
const EXCLUSIVE = exclusiveFlags()

/** Null until the first lock. */
let flock: Flock | null = null

/**
 * Opens `path` and locks it for as long as the file stays open. The operating system keeps the lock: it ends with the process,
 * also by `kill -9`, and holds between threads, containers and machines. The file itself proves nothing, and stays.
 *
 * @returns the open file, or who has the lock. Rejects if the host or the file system has no locks
 */
export async function lockFile(path: string): Promise<FileHandle | string> {
  let handle: FileHandle
  try {
    handle = await open(path, constants.O_RDWR | constants.O_CREAT | EXCLUSIVE, fileMode())
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    if (EXCLUSIVE !== 0 && ['EAGAIN', 'EBUSY'].includes(code)) return ownerIn(path)
    throw EXCLUSIVE !== 0 && ['EOPNOTSUPP', 'ENOTSUP'].includes(code) ? refused(code) : error
  }
  try {
    if (EXCLUSIVE === 0) {
      flock ??= flockOfLibrary() ?? flockOfCommand
      if (!(await flock(handle.fd, '-n'))) {
        await handle.close()
        return ownerIn(path)
      }
    }
    // For the error that others get. A full disk does not matter here.
    await handle.truncate(0).catch(() => {})
    await handle.write(`process ${process.pid} on ${hostname()}`, 0).catch(() => {})
    return handle
  } catch (error) {
    await handle.close()
    throw error
  }
}

/** Closing alone would leave the lock with a child process that another thread is just starting, which has a copy of the open file. */
export async function unlockFile(handle: FileHandle): Promise<void> {
  // If this fails, closing ends the lock a moment later.
  await Promise.try(() => flock?.(handle.fd, '-u')).catch(() => {})
  await handle.close()
}

function exclusiveFlags(): number {
  if (process.platform === 'win32') return 0x10000000
  return ['darwin', 'freebsd', 'openbsd', 'netbsd'].includes(process.platform) ? 0x20 | constants.O_NONBLOCK : 0
}

/**
 * Calls flock(2) of the C library. Its lock belongs to the open file, whereas those of fcntl(2) belong to the process: they would not
 * separate two threads, and any `close` of the file would end them.
 *
 * @returns null without `node:ffi`, as in Bun, Deno and early versions of Node 26, or without the permission to use it
 */
function flockOfLibrary(): Flock | null {
  try {
    const ffi = withoutWarnings(() => process.getBuiltinModule('node:ffi'))
    const { functions } = ffi.dlopen(null, {
      flock: { arguments: ['i32', 'i32'], return: 'i32' },
      __errno_location: { return: 'pointer' },
    })
    const errnoAddress = functions.__errno_location()
    return (descriptor, action) => {
      if (functions.flock(descriptor, OPERATIONS[action]) === 0) return true
      const errno = ffi.getInt32(errnoAddress)
      if (errno === host.errno.EWOULDBLOCK) return false
      throw refused(getSystemErrorName(-errno))
    }
  } catch {
    return null
  }
}

/** Node calls `node:ffi` experimental at its first use, which the user of a folder can do nothing about. */
function withoutWarnings<T>(load: () => T): T {
  const { emitWarning } = process
  process.emitWarning = () => {}
  try {
    return load()
  } finally {
    process.emitWarning = emitWarning
  }
}

/**
 * Takes the same lock by the command flock(1), which shares the open file with this process.
 *
 * @see flock(2): "Locks created by flock() are associated with an open file description"
 */
async function flockOfCommand(descriptor: number, action: keyof typeof OPERATIONS): Promise<boolean> {
  let said = ''
  let status: unknown
  try {
    const command = spawn('flock', [action, '3'], { stdio: ['ignore', 'ignore', 'pipe', descriptor] })
    command.stderr!.on('data', (bytes: Buffer) => (said += bytes.toString()))
    ;[status] = await once(command, 'close')
  } catch (cause) {
    const what = `this process can use neither node:ffi nor the command flock (${toError(cause).message})`
    throw new Error(`${what}; install util-linux, or use the latest Node, and add --allow-ffi to --permission`, {
      cause,
    })
  }
  if (status === 0) return true
  if (status === 1 && said === '') return false
  throw refused(said.trim() || 'flock was killed')
}

function refused(cause: string): Error {
  return new Error(
    `the file system gives no lock (${cause}), so two processes could overwrite each other's data; ` +
      'use a folder on another file system, or mount this one with locks',
  )
}

async function ownerIn(path: string): Promise<string> {
  const owner = await readFile(path, 'utf8').catch(() => '')
  return owner === '' ? 'another process' : owner
}
