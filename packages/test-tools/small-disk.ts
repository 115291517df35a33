import { spawnSync } from 'node:child_process'
import { tmpdir } from 'node:os'

/** Arguments of `unshare` that run a program with a disk of its own at `folder`, which no other process sees. */
export function withSmallDisk(folder: string, mib: number, program: readonly string[]): string[] {
  return [
    '-rm',
    'sh',
    '-c',
    `mount -t tmpfs -o size=${mib}m tmpfs "$1" && shift && exec "$@"`,
    'sh',
    folder,
    ...program,
  ]
}

/** Whether this system allows that: Linux with user namespaces does. */
export function hasSmallDisks(): boolean {
  return spawnSync('unshare', withSmallDisk(tmpdir(), 1, ['true'])).status === 0
}
