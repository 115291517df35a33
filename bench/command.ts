import { cpus } from 'node:os'
import { actors } from './actors/actors.ts'
import { balance } from './balance/balance.ts'
import type { Bench, Report } from './bench.ts'
import { bundleSize } from './browser/bundle-size.ts'
import { cacheActor } from './cache/actor.ts'
import { cache } from './cache/cache.ts'
import { connections } from './connections/connections.ts'
import { entities } from './entities/entities.ts'
import { fileCosts } from './file-system/file-costs.ts'
import { fileMaintenance } from './file-system/file-maintenance.ts'
import { fileSystem } from './file-system/file-system.ts'
import { growth } from './growth/growth.ts'
import { hello } from './hello.ts'
import { membership } from './membership/membership.ts'
import { nodes } from './nodes/nodes.ts'
import { outages } from './outages/outages.ts'
import { overload } from './overload/overload.ts'
import { hops, path } from './path/path.ts'
import { payloads } from './payloads/payloads.ts'
import { postgresBench } from './postgres/postgres.ts'
import { remote } from './remote/remote.ts'
import { backup } from './replication/backup.ts'
import { failover } from './replication/failover.ts'
import { keyspace } from './replication/keyspace.ts'
import { keyspaceChanges } from './replication/keyspace-changes.ts'
import { replicas } from './replication/replicas.ts'
import { replication } from './replication/replication.ts'
import { state } from './replication/state.ts'
import { scale } from './scale/scale.ts'
import { slowReceiver } from './slow-receiver/slow-receiver.ts'
import { soak } from './soak/soak.ts'
import { tell } from './tell.ts'
import { threads } from './threads/threads.ts'
import { types } from './types/types.ts'
import { values } from './values/values.ts'
import { workflows } from './workflows/workflows.ts'

const benches: readonly Bench[] = [
  tell,
  hello,
  actors,
  remote,
  path,
  hops,
  payloads,
  keyspace,
  keyspaceChanges,
  backup,
  entities,
  workflows,
  growth,
  fileSystem,
  fileCosts,
  fileMaintenance,
  replication,
  replicas,
  state,
  failover,
  slowReceiver,
  soak,
  outages,
  membership,
  nodes,
  scale,
  overload,
  threads,
  types,
  values,
  postgresBench,
  connections,
  balance,
  cache,
  cacheActor,
  bundleSize,
]

/** Options of all benches. */
const COMMON = { json: /^$/, quick: /^$/, rounds: /^[1-9]\d*$/ }

/** The console, or a replacement in tests. */
type Out = Pick<Console, 'log' | 'error'>

/** Runs `npm run bench -- ARGS`. @returns the exit status */
export async function main(args: readonly string[], out: Out): Promise<number> {
  const name = args.find((arg) => !arg.startsWith('--'))
  const bench = benches.find((candidate) => candidate.name === name)
  const { options, unknown } = parse(
    bench,
    args.filter((arg) => arg.startsWith('--')),
  )
  if (bench === undefined || unknown.length > 0) {
    if (unknown.length > 0) out.error(`unknown option ${unknown.join(', ')}`)
    else if (name !== undefined) out.error(`there is no bench called ${name}`)
    out.error('usage: npm run bench -- NAME [--json] [--rounds=N] [--quick]\n')
    const width = Math.max(...benches.map(({ name }) => name.length))
    for (const { name, about } of benches) out.error(`  ${name.padEnd(width)}  ${about}`)
    return name !== undefined || unknown.length > 0 ? 2 : 0
  }
  const { json, quick, rounds, ...extra } = options
  const count = rounds === undefined ? bench.rounds : Number(rounds)
  const report = await bench.run({ rounds: count, quick: quick !== undefined, extra })
  print(out, bench, count, report, json !== undefined)
  if (report.failed === undefined) return 0
  out.error(report.failed)
  return 1
}

/**
 * Reads `--NAME` and `--NAME=VALUE`. `unknown` has options that the bench does not know, and those with invalid values.
 */
function parse(
  bench: Bench | undefined,
  flags: readonly string[],
): { options: Record<string, string>; unknown: string[] } {
  const forms: Record<string, RegExp> = { ...COMMON, ...bench?.extra }
  const options: Record<string, string> = {}
  const unknown: string[] = []
  for (const flag of flags) {
    const [, name = '', value = ''] = /^--([^=]*)=?(.*)$/.exec(flag)!
    if (Object.hasOwn(forms, name) && forms[name]!.test(value)) options[name] = value
    else unknown.push(flag)
  }
  return { options, unknown }
}

function print(out: Out, { name }: Bench, rounds: number, { json, text }: Report, asJson: boolean): void {
  const machine = { node: process.version, platform: process.platform, cpus: cpus().length }
  if (asJson) out.log(JSON.stringify({ bench: name, ...machine, rounds, ...json }))
  else {
    const medians = rounds > 1 ? `medians of ${rounds} interleaved rounds, ` : ''
    out.log(`${name}: ${medians}Node ${machine.node} on ${machine.cpus} cpus\n`)
    out.log(text)
  }
}
