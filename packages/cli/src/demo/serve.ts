import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { serveConsole } from '@troupe/console'
import { type Cluster, GATEWAY, openDataFolder, SERVED_NAME_COPIES } from '@troupe/files/internal'
import { explain } from '../files/failures.ts'
import { DONE, type Terminal } from '../terminal.ts'
import { type NodeProcesses, startProcessCluster } from './process-cluster.ts'
import { untilSignal } from './until-signal.ts'

export interface ServeOptions {
  /** The parent of the nodes' folders. */
  readonly data: string
  /** The port of the gateway. */
  readonly port: number
  readonly nodes: number
}

/** A storage node that has ended stays down for this long, in ms, so that the dashboard shows it. */
const RESTART_MS = 5_000
const POLL_MS = 200
/** A process that has not stopped after this time is killed, in ms. */
const STOP_MS = 5_000

/** `troupe demo serve`: runs a cluster until a signal ends it. @returns the exit status */
export async function serve({ data, port, nodes: size }: ServeOptions, terminal: Terminal): Promise<number> {
  const folder = resolve(terminal.folder, data)
  const { nodes, save, release } = await openDataFolder(folder, size, () =>
    terminal.out(`migrating the names in ${folder}`),
  )
  const signal = untilSignal()
  try {
    terminal.out(`starting ${nodes.length} storage nodes and a gateway`)
    const cluster = await startProcessCluster({
      folder,
      port,
      size,
      nodes,
      save,
      nameCopies: SERVED_NAME_COPIES,
      log: true,
    })
    try {
      terminal.out(usage(cluster, folder, (await serveConsole(cluster.observer)).link))
      const endSupervision = supervise(cluster, terminal)
      await signal.status
      endSupervision()
      terminal.out('ending: the gateway first, then the storage nodes')
      await cluster.observer.stop()
      await terminate(cluster, (name) => name === GATEWAY)
      await terminate(cluster, (name) => name !== GATEWAY)
    } finally {
      await cluster.stop()
    }
    terminal.out(`ended in order; the data are in ${folder}`)
    return DONE
  } finally {
    await release()
    signal.dispose()
  }
}

async function terminate({ processes }: NodeProcesses, isChosen: (name: string) => boolean): Promise<void> {
  const ends = processes.processes.filter(({ name }) => isChosen(name)).map((one) => one.kill('SIGTERM'))
  await Promise.race([Promise.all(ends), sleep(STOP_MS, undefined, { ref: false })])
}

/** Restarts the processes that end, whatever their exit status. @returns a function that ends this */
function supervise(cluster: NodeProcesses, { out }: Terminal): () => void {
  const restarting = new Set<string>()
  let isOver = false
  const isWanted = (name: string): boolean => !isOver && (name === GATEWAY || cluster.nodes.includes(name))
  const restart = async (name: string): Promise<void> => {
    const what = name === GATEWAY ? 'the gateway' : `storage node ${name}`
    const delayMs = name === GATEWAY ? 0 : RESTART_MS
    out(`${what} ended; it is started again${delayMs === 0 ? '' : ` in ${delayMs / 1_000} s`}`)
    await sleep(delayMs, undefined, { ref: false })
    if (!isWanted(name)) return
    await cluster.restart(name)
    out(`${what} is back: ${cluster.describe(name)}`)
  }
  const timer = setInterval(() => {
    for (const { name, pid } of cluster.processes.processes) {
      if (pid !== null || !isWanted(name) || restarting.has(name)) continue
      restarting.add(name)
      restart(name)
        .catch((error: unknown) => {
          if (isWanted(name)) out(explain(error))
        })
        .finally(() => restarting.delete(name))
    }
  }, POLL_MS)
  return () => {
    isOver = true
    clearInterval(timer)
  }
}

function usage(cluster: Cluster, folder: string, dashboard: string): string {
  const { url, nodes } = cluster
  return `
gateway      ${url}   (open it in a browser; ${cluster.describe(GATEWAY)})
dashboard    ${dashboard}   (nodes, copies, actors)
data         ${folder}
nodes        ${nodes.map((node) => `${node}: ${cluster.describe(node)}`).join(', ')}

with curl    curl -T README.md ${url}/docs/
             curl ${url}/docs/README.md
             curl -r 0-99 ${url}/docs/README.md
             curl '${url}/?json'
             curl -X DELETE ${url}/docs/README.md

with npm     npm run fs -- put docs --gateway ${url}   (outside a checkout: npx troupe files put ...)
             npm run fs -- ls docs/ --gateway ${url}
             npm run fs -- get docs/ copy-of-docs --gateway ${url}

its nodes    npm run fs -- status --gateway ${url}     (also: scrub, drain, replace)

to see it    kill -9 one of the processes above: nothing is lost, and it comes back
heal         Ctrl-C ends it all; the same data are there at the next start
`
}
