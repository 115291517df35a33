// Checks a tarball before it is published: its manifest with publint, its types with are-the-types-wrong, and the links of its pages.
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core'
import { publint } from 'publint'
import { formatMessage } from 'publint/utils'
import { linksOf } from '../../build/shipped-pages.mjs'

/** The packages have only ES modules. These are the exceptions of the profile `esm-only`. */
const IGNORED_RESOLUTIONS = ['node10', 'node16-cjs']

/**
 * Both checkers run in this process, because starting them takes longer than checking most packages.
 *
 * @param home the unpacked tarball
 * @returns a message for each fault
 */
export async function faultsOf(tarball, home) {
  return [...(await manifestFaults(home)), ...(await typeFaults(tarball)), ...deadLinks(home)]
}

async function manifestFaults(home) {
  const { messages, pkg } = await publint({ pkgDir: home, pack: false, level: 'warning' })
  return messages.map((message) => formatMessage(message, pkg))
}

async function typeFaults(tarball) {
  const { types, problems } = await checkPackage(createPackageFromTarballData(new Uint8Array(readFileSync(tarball))))
  if (types === false) return ['the tarball has no types']
  return problems
    .filter(({ resolutionKind }) => !IGNORED_RESOLUTIONS.includes(resolutionKind))
    .map(({ trace: _, ...problem }) => `are-the-types-wrong: ${JSON.stringify(problem)}`)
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
