// Checks a tarball before it is published: its manifest with publint, its types with are-the-types-wrong, and the links of its pages.
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { linksOf } from './shipped-pages.mjs'

const publint = join(dirname(fileURLToPath(import.meta.resolve('publint'))), 'cli.js')
const attw = join(dirname(fileURLToPath(import.meta.resolve('@arethetypeswrong/cli/package.json'))), 'dist', 'index.js')

/**
 * @param home the unpacked tarball
 * @returns a message for each fault
 */
export function faultsOf(tarball, home) {
  return [
    ...failuresOf([publint, tarball, '--strict']),
    ...failuresOf([attw, tarball, '--profile', 'esm-only', '--format', 'ascii', '--no-emoji']),
    ...deadLinks(home),
  ]
}

/** @returns the output of a checker that fails; nothing if it passes */
function failuresOf(args) {
  // NODE_OPTIONS may carry a source condition or a loader, which would hide a broken dist.
  const env = { ...process.env, NODE_OPTIONS: '' }
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', env })
  return status === 0 ? [] : [`${stdout}${stderr}`]
}

/** A page may link only files of its tarball, because an installed package has no repository beside it. */
function deadLinks(home) {
  const files = readdirSync(home, { recursive: true })
  return files
    .filter((file) => file.endsWith('.md') || file === 'llms.txt')
    .flatMap((page) =>
      linksOf(readFileSync(join(home, page), 'utf8'))
        .filter((to) => !files.includes(join(dirname(page), to)))
        .map((to) => `${page} links ${to}, which is not in the tarball`),
    )
}
