/** Starts the cluster in the place that `--on` names, runs the load, and prints the report. */
import { type ActorSystem, createSystem, realRuntime } from 'troupe'
import { startNode, startProcesses } from 'troupe/server'
import { memoryNetwork } from 'troupe/transport-memory'
import { serve } from './cluster.ts'
import { commandLineFlags } from './flags.ts'
import { MEMBER, runLoad, type Servers } from './load.ts'
import { formatReport } from './report.ts'

interface Place extends Servers {
  readonly caller: ActorSystem
  stop(): Promise<unknown>
}

const NAMES = ['a', 'b', 'c']
const flags = commandLineFlags('main')
const log = flags.verbose

const place = await { memory, processes, hosts }[flags.on]()
try {
  const report = await runLoad(place.caller, realRuntime(), place, flags, console.log)
  console.log(`\n${formatReport(report)}`)
} finally {
  await place.stop()
}

/** Each server is a system in this process. */
async function memory(): Promise<Place> {
  const network = memoryNetwork()
  const seeds = NAMES.map((name) => `memory://${name}`)
  const systems: ActorSystem[] = []
  const join = async (name: string): Promise<ActorSystem> => {
    const transport = network.transport(`memory://${name}`)
    const system = await createSystem({ name, transport, seeds, log, ...MEMBER })
    systems.push(system)
    return system
  }
  const add = async (name: string): Promise<void> => serve(await join(name), flags)
  await Promise.all(NAMES.map(add))
  return {
    caller: await join('caller'),
    add,
    kill: (name) => {
      network.sever(`memory://${name}`)
      return systems.find((system) => system.name === name)!.stop()
    },
    stop: async () => {
      for (const system of systems.toReversed()) await system.stop()
    },
  }
}

/** Each server is a child process, and they connect over WebSockets. */
async function processes(): Promise<Place> {
  const args = process.argv.slice(2)
  const cluster = await startProcesses(new URL('server.ts', import.meta.url), NAMES, { args, log })
  return {
    caller: await cluster.connect(MEMBER),
    add: (name) => cluster.add(name),
    kill: (name) => cluster.get(name).kill(),
    stop: () => cluster.stop(),
  }
}

/** You start and kill the servers. The log stays on, because it explains a wrong address or secret. */
async function hosts(): Promise<Place> {
  const caller = await startNode()
  return {
    caller,
    add: () => console.log('  your turn: start server.ts on another host'),
    kill: (name) => console.log(`  your turn: kill -9 the server ${name}`),
    stop: () => caller.stop(),
  }
}
