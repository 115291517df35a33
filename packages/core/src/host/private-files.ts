/*
 * Stored data is private to the user of the process. Like the umask, the one exception holds for the whole process: with
 * `TROUPE_GROUP_READS=yes` the group may read, for a backup agent.
 */

const OWNER = 0o700
const GROUP_READS = 0o050
const STICKY = 0o1000

/** The mode of a new folder with data. */
export function folderMode(): number {
  return process.env.TROUPE_GROUP_READS?.trim() === 'yes' ? OWNER | GROUP_READS : OWNER
}

/** The mode of a new file with data. */
export function fileMode(): number {
  return folderMode() & 0o666
}

/** Takes the other permissions from an existing file or folder of this user. @returns whether it is private now */
export function makePrivate(path: string): boolean {
  const { chmodSync, statSync } = process.getBuiltinModule('node:fs')
  try {
    const { mode, uid } = statSync(path)
    const excess = mode & 0o777 & ~folderMode()
    if (excess === 0) return true
    if (uid !== process.geteuid?.()) return false
    chmodSync(path, mode & 0o7777 & ~excess)
    return true
  } catch {
    // The file has vanished, or its file system is read-only or has no modes.
    return false
  }
}

/**
 * Makes a folder with data private, which an operator or an earlier release has created. If it belongs to another user, as a mounted
 * volume may, this holds for its entries. A folder that evidently has other uses stays as it is: `/tmp`, the home, the current one.
 */
export function makeFolderPrivate(folder: string): void {
  const { readdirSync, realpathSync, statSync } = process.getBuiltinModule('node:fs')
  const { join, sep } = process.getBuiltinModule('node:path')
  const path = realpathSync(folder)
  const contains = (other = ''): boolean => `${other}${sep}`.startsWith(join(path, sep))
  if ((statSync(path).mode & STICKY) !== 0 || contains(process.cwd()) || contains(process.env.HOME)) return
  const isPrivate = makePrivate(path)
  for (const entry of readdirSync(path, { withFileTypes: true }))
    if (entry.isFile() || (entry.isDirectory() && !isPrivate)) makePrivate(join(path, entry.name))
}

/** Creates a folder for data, or makes the existing one private. */
export function ensurePrivateFolder(folder: string): void {
  process.getBuiltinModule('node:fs').mkdirSync(folder, { recursive: true, mode: folderMode() })
  makeFolderPrivate(folder)
}
