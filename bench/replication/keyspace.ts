import { type Bench, chosen, listOf, type Report, type RunOptions } from '../bench.ts'
import { COMMIT } from '../bundle.ts'
import { type Column, type ContestOptions, contest } from './contest.ts'
import { restarts } from './restarts.ts'

/** Number of requests in flight for the ratios in `summary`. */
const SHOWN = 64

/** Each has its own fields in the JSON. */
const MEASUREMENTS: Readonly<Record<string, (options: ContestOptions) => Promise<Report>>> = {
  async cluster(options) {
    const results = await contest(['keyspace', 'etcd', 'redis', 'postgres'], options)
    const summary = {
      writesVsEtcd: results.ratio('writes', SHOWN, 'keyspace', 'etcd'),
      writesVsRedis: results.ratio('writes', SHOWN, 'keyspace', 'redis'),
      writesVsPostgres: results.ratio('writes', SHOWN, 'keyspace', 'postgres'),
      readsVsEtcd: results.ratio('reads', SHOWN, 'keyspace', 'etcd'),
      readsVsRedis: results.ratio('reads', SHOWN, 'keyspace', 'redis'),
      readsVsPostgres: results.ratio('reads', SHOWN, 'keyspace', 'postgres'),
    }
    return { json: { workloads: results.workloads, summary, notes: results.notes }, text: results.table }
  },
  async hot(options) {
    const results = await contest(['keyspace', 'postgres'], { ...options, kinds: ['updates'], inFlight: [SHOWN] })
    const vsPostgres = results.ratio('updates', SHOWN, 'keyspace', 'postgres')
    return { json: { hot: { ...results.workloads, vsPostgres } }, text: results.table }
  },
  async alone(options) {
    const results = await contest(['embedded', 'alone', 'postgres'], { ...options, inFlight: [1] })
    const versus = (column: Column) => ({
      writes: results.ratio('writes', 1, column, 'postgres'),
      reads: results.ratio('reads', 1, column, 'postgres'),
    })
    const vsPostgres = { embedded: versus('embedded'), alone: versus('alone') }
    const { writes, reads } = vsPostgres.alone
    const line = writes === null ? '' : `\n\nalone/postgres: writes ${writes.toFixed(2)}, reads ${reads!.toFixed(2)}`
    return { json: { alone: { ...results.workloads, vsPostgres } }, text: results.table + line }
  },
  restart: (options) => restarts('restart', { ...options, rows: 100, starts: { small: {} } }),
  million: (options) =>
    restarts('million', {
      ...options,
      rounds: 1,
      rows: options.quick ? 2_000 : 1_000_000,
      starts: {
        afterLoad: { settles: !options.quick },
        idle: { lists: true },
      },
    }),
}

/** Compares a keyspace with etcd, Redis and PostgreSQL on one disk, and measures its restarts. */
export const keyspace: Bench = {
  name: 'keyspace',
  about:
    'a keyspace beside etcd, Redis and PostgreSQL; a hot key, one node, restarts; [--only=NAME,...] [--before=COMMIT]',
  rounds: 5,
  extra: { only: listOf(Object.keys(MEASUREMENTS)), before: COMMIT },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const reports: Report[] = []
    for (const name of chosen(Object.keys(MEASUREMENTS), extra.only))
      reports.push(await MEASUREMENTS[name]!({ rounds, quick, before: extra.before }))
    return {
      json: Object.assign({}, ...reports.map(({ json }) => json)),
      text: reports.map(({ text }) => text).join('\n\n'),
    }
  },
}
