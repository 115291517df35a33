import { readdir, rm } from 'node:fs/promises'
import { extname } from 'node:path'
import {
  type Cluster,
  type ClusterOptions,
  GATEWAY,
  joinFileSystem,
  nextName,
  nodeNames,
  operator,
  untilServing,
} from '@troupe/files/internal'
import { type ProcessCluster, ProcessError, startProcesses } from '@troupe/server'
import { SETTINGS } from '../files/settings.ts'

export interface NodeProcesses extends Cluster {
  readonly processes: ProcessCluster
}

const PROGRAM = new URL(`node-process${extname(import.meta.url)}`, import.meta.url)
/** The user's shell may have the settings of a real file system. */
const UNSET = Object.fromEntries(Object.keys(SETTINGS).map((setting) => [setting, undefined]))
/** `startProcesses` starts at most so many together. */
const MAX_FIRST = 100
const LOOKUP_MS = 100

/** Starts storage nodes and a gateway as processes of `troupe files serve`, on loopback. `stop` kills them. */
export async function startProcessCluster(options: ClusterOptions & { readonly log: boolean }): Promise<NodeProcesses> {
  const { folder, port, size, nodes = nodeNames(size), nameCopies } = options
  const log = options.log && printUnlessBanner
  const env = {
    ...UNSET,
    FILES_PORT: String(port),
    FILES_NAME_COPIES: String(nameCopies ?? ''),
  }
  const names = [GATEWAY, ...nodes]
  const processes = await startProcesses(PROGRAM, names.slice(0, MAX_FIRST), { folder, env, log }).catch(explainPort)
  try {
    for (const name of names.slice(MAX_FIRST)) await processes.add(name)
    const cluster = await observe(processes, nodes, options)
    await untilServing(cluster, nodes)
    cluster.observer.spawn(operator(cluster))
    return cluster
  } catch (error) {
    await processes.stop()
    throw error
  }
}

/** Each node announces its addresses and its folder. The caller prints those of the whole cluster instead. */
function printUnlessBanner(name: string, line: string): void {
  if (!/^(dashboard|gateway|blocks): /.test(line)) console.error('%s', `[${name}] ${line}`)
}

async function observe(
  processes: ProcessCluster,
  first: readonly string[],
  { folder, save, nameCopies }: ClusterOptions,
): Promise<NodeProcesses> {
  const url = (await processes.get(GATEWAY).waitFor(/^gateway: (\S+)\n/m))[1]!
  // The observer dials each new process, whose own seeds may all have been replaced.
  const lookup = async (): Promise<string[]> =>
    processes.processes.flatMap(({ pid, address }) => (pid === null ? [] : address))
  const seeds = { name: 'processes', lookup }
  const observer = await processes.connect({
    name: 'observer',
    membership: true,
    seeds,
    lookupPeriodMs: LOOKUP_MS,
  })
  let nodes = first
  return {
    url,
    processes,
    observer,
    files: await joinFileSystem(observer, {}, { nameCopies }),
    get nodes() {
      return nodes
    },
    describe: (node) => `process ${processes.get(node).pid}`,
    kill: async (node) => void (await processes.get(node).kill()),
    restart: (node) => processes.get(node).restart({ FILES_PORT: new URL(url).port || '80' }),
    add: async () => {
      // A node that was removed while it was down has left its folder.
      const used = [...processes.processes.map(({ name }) => name), ...(await readdir(folder))]
      const name = nextName(used.filter((name) => /^s\d+$/.test(name)))
      nodes = [...nodes, name]
      await save?.(nodes)
      await processes.add(name)
      return name
    },
    remove: async (node, isEmpty) => {
      nodes = nodes.filter((other) => other !== node)
      await save?.(nodes)
      await processes.get(node).kill('SIGTERM')
      if (isEmpty) await rm(processes.get(node).folder, { recursive: true, force: true, maxRetries: 5 })
    },
    stop: () => processes.stop(),
  }
}

/** The gateway's own advice names its setting. */
function explainPort(error: unknown): never {
  const cause = error instanceof ProcessError ? /^(listen .*); change FILES_HOST/m.exec(error.output)?.[1] : undefined
  if (cause === undefined) throw error
  throw new Error(`the gateway cannot start: ${cause}; choose another port with --port N`, { cause: error })
}
