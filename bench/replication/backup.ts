import { join } from 'node:path'
import type { Bench, Report, RunOptions } from '../bench.ts'
import { bundle } from '../bundle.ts'
import type { BackupFigures, Writes } from './backup-main.ts'
import { answerOf, start } from './processes.ts'

/** Measures a backup of a keyspace of real processes under load, and its restore. */
export const backup: Bench = {
  name: 'backup',
  about: 'a backup of a million rows under 2,000 writes a second, and its restore',
  rounds: 1,
  extra: { rows: /^[1-9]\d*$/ },
  async run({ quick, extra }: RunOptions): Promise<Report> {
    const built = await bundle('replication/backup-main.ts')
    try {
      const rows = extra.rows ?? (quick ? '2000' : '1000000')
      const child = await start(join(built.dir, 'backup-main.js'), 'main', join(built.dir, 'data'), rows)
      child.send('begin')
      const figures = await answerOf<BackupFigures>(child)
      child.disconnect()
      const failed = figures.during.failed > 0 ? { failed: 'writes have failed during the backup' } : {}
      return { json: { ...figures }, text: textOf(figures), ...failed }
    } finally {
      built.remove()
    }
  },
}

function textOf({ rows, bytes, backupMs, restoreMs, during, after, growthBytes }: BackupFigures): string {
  const mib = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`
  const told = ({ count, failed, pauseMs, slowestMs }: Writes): string =>
    `${failed} of ${count} failed, longest pause ${pauseMs.toFixed(0)} ms, slowest write ${slowestMs.toFixed(0)} ms`
  return [
    `backup of ${rows} rows: ${mib(bytes)} in ${(backupMs / 1_000).toFixed(1)} s`,
    `writes during it: ${told(during)}`,
    `writes for the same time after it: ${told(after)}`,
    `live memory half way through a second one, beside that after it: ${growthBytes.map(mib).join(', ')} more on the nodes`,
    `restore on three new nodes: ${(restoreMs / 1_000).toFixed(1)} s`,
  ].join('\n')
}
