import { readdir } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import type { ActorSystem, Peer } from '@troupe/core'
import { SystemStoppedError } from '@troupe/core/internal/kernel'
import type { Settings } from './settings.ts'

/** Running nodes dial their seeds every second, so those of one machine have met after this time. */
const MEETING_MS = 5_000
/** The files that show the data of a type or a replica group. */
const DATA_FILE = /^(store-has\.|replicas-)/
const FOLDER_VARIABLE = /DATA|STOR|TROUPE|VOLUME|FOLDER/i

/**
 * The default folder is named after `PORT`, so a node whose port has changed would start empty. A new folder may lie beside folders with
 * data only if the node joins the cluster of those. Call it before the store writes.
 *
 * @param seeds the addresses that the node dials
 * @returns rejects with {@link InvalidOptionError}
 */
export async function checkFormerFolders(
  system: ActorSystem,
  settings: Settings,
  folder: string,
  seeds: readonly string[],
): Promise<void> {
  const used = (await namesIn(folder)).length === 0 ? await usedFoldersIn(dirname(folder)) : []
  if (used.length === 0) return
  const ports = used.map((other) => basename(other))
  if (seeds.some((seed) => isOwnerAt(seed, ports))) return
  if (seeds.length > 0 && (await meetsOwners(system, ports))) return
  const why = `the default folder ${folder} is named after PORT and is empty, whereas there are data in ${used.join(', ')}`
  const wayOut = `if you have changed PORT, write DATA_FOLDER=${used[0]}; for a new node, write DATA_FOLDER=${folder}`
  throw settings.invalid('DATA_FOLDER', `set, because ${why} (${wayOut})`, undefined)
}

/**
 * Refuses an empty folder if another variable, such as `DATA_DIR`, names one with the data of a node.
 *
 * @returns rejects with {@link InvalidOptionError}
 */
export async function checkNamedFolders(settings: Settings, folder: string): Promise<void> {
  if ((await namesIn(folder)).length > 0) return
  for (const name of settings.names.filter((name) => FOLDER_VARIABLE.test(name))) {
    const other = settings.read(name)
    if (other === undefined || !(await hasData(other))) continue
    const wayOut = `write DATA_FOLDER=${other}, or for a new node DATA_FOLDER=${folder}`
    throw settings.invalid(
      'DATA_FOLDER',
      `set, because ${name} is no setting, but names a folder with data (${wayOut})`,
      undefined,
    )
  }
}

/** Whether a node that uses one of the folders connects in time. Rejects if this node stops first. */
async function meetsOwners(system: ActorSystem, ports: readonly string[]): Promise<boolean> {
  const { promise, resolve, reject } = Promise.withResolvers<boolean>()
  const check = (): void => {
    const nodes = system.peers.filter(({ role }) => role !== 'client')
    // With `NAME`, a peer of `startServer` does not show its `PORT`, so the number of such peers decides.
    const named = nodes.filter(({ name }) => !/-\d{4,5}$/.test(name))
    if (named.length >= ports.length || nodes.some((peer) => hasPort(peer, ports))) resolve(true)
  }
  const unsubscribe = system.events.subscribe(({ type }) => {
    if (type === 'peer-up') check()
  })
  const timer = system.after(MEETING_MS, () => resolve(false))
  system.onStop('before-stop', 'former folders', () => reject(new SystemStoppedError(system.name, 'start')))
  check()
  try {
    return await promise
  } finally {
    unsubscribe()
    timer.cancel()
  }
}

function hasPort({ name, address }: Peer, ports: readonly string[]): boolean {
  return ports.some((port) => name.endsWith(`-${port}`) || address.endsWith(`:${port}`))
}

/** A node on another machine may have the same port, but not these folders. */
function isOwnerAt(address: string, ports: readonly string[]): boolean {
  const url = URL.parse(address)
  return url !== null && /^(localhost|127\..*|\[::1\])$/.test(url.hostname) && ports.includes(url.port)
}

/** The folders of ports that have data. A program may keep folders of its own there, such as `2024`. */
async function usedFoldersIn(parent: string): Promise<readonly string[]> {
  const used: string[] = []
  for (const name of await namesIn(parent))
    if (/^\d{1,5}$/.test(name) && (await hasData(join(parent, name)))) used.push(join(parent, name))
  return used
}

async function hasData(folder: string): Promise<boolean> {
  return (await namesIn(folder)).some((file) => DATA_FILE.test(file))
}

/** The store reports a folder of its own that it cannot read. */
function namesIn(folder: string): Promise<readonly string[]> {
  return readdir(folder).catch(() => [])
}
