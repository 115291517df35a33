/*
 * The token of a console that was given none. It derives from a key that only this user can read, so the `troupe` command of the same
 * user finds it, and a link outlasts a restart. Each port has its own, because the command sends it to whatever listens there.
 */
import { createHmac, randomBytes } from 'node:crypto'
import { linkSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { dirname, join } from 'node:path'

const KEY_BYTES = 32

/** The token of this user's console on a port of loopback; undefined if this user has never started one. */
export function findUserToken(port: number): string | undefined {
  try {
    const key = readFileSync(keyPath())
    return key.length === KEY_BYTES ? tokenOf(key, port) : undefined
  } catch {
    return undefined
  }
}

/** Creates the user's key if it is missing. Without a writable home, only the console's link has the token. */
export function makeUserToken(port: number): string {
  const found = findUserToken(port)
  if (found !== undefined) return found
  const key = randomBytes(KEY_BYTES)
  try {
    saveKey(key)
  } catch {
    // Another node may have saved its key first.
  }
  return findUserToken(port) ?? tokenOf(key, port)
}

/** The link makes the key appear whole, and never replaces another one. */
function saveKey(key: Uint8Array): void {
  const path = keyPath()
  const draft = `${path}.${randomBytes(8).toString('hex')}`
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 })
  try {
    writeFileSync(draft, key, { flag: 'wx', mode: 0o600, flush: true })
    linkSync(draft, path)
  } finally {
    rmSync(draft, { force: true })
  }
}

function keyPath(): string {
  return join(homedir(), '.troupe', 'console-key')
}

function tokenOf(key: Uint8Array, port: number): string {
  return createHmac('sha256', key).update(String(port)).digest().toString('base64url', 0, 18)
}
