import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import type { Bench, Report, RunOptions } from '../bench.ts'
import { bundle } from '../bundle.ts'
import type { Changes, Latencies } from './changes-main.ts'
import { answerOf, start } from './processes.ts'

/** Measures a keyspace of real processes while nodes are killed and one is added, and while a shard moves and splits. */
export const keyspaceChanges: Bench = {
  name: 'keyspace-changes',
  about: 'a keyspace of 100,000 keys while nodes are killed or added, and while a shard moves or splits',
  rounds: 21,
  async run({ rounds, quick }: RunOptions): Promise<Report> {
    const built = await bundle('replication/changes-main.ts')
    try {
      const folder = join(built.dir, 'data')
      mkdirSync(folder)
      const amounts = (quick ? [1, 1_000] : [rounds, 100_000]).map(String)
      const child = await start(join(built.dir, 'changes-main.js'), 'main', folder, ...amounts)
      child.send('begin')
      const changes = await answerOf<Changes>(child)
      child.disconnect()
      return { json: { ...changes }, text: textOf(changes) }
    } finally {
      built.remove()
    }
  },
}

function textOf({ killedMs, quiet, moving, share, movedMs, oneShard }: Changes): string {
  const sorted = [...killedMs].sort((a, b) => a - b)
  const at = (part: number): string => `${sorted[Math.floor(part * sorted.length)]!.toFixed(0)} ms`
  const told = ({ p50, p99, most, closed, writes, failed }: Latencies): string =>
    `p50 ${p50.toFixed(1)} ms, p99 ${p99.toFixed(1)} ms, at most ${most.toFixed(0)} ms, closed for ${closed.toFixed(0)} ms, ${failed} of ${writes} failed`
  return [
    `leader killed until all keys can be written: p50 ${at(0.5)}, p99 ${at(0.99)}, ${sorted.length} times`,
    `2,000 writes a second: ${told(quiet)}`,
    `while a fourth node joins: ${told(moving)}`,
    `it got ${(100 * share).toFixed(1)} % of the copies within ${(movedMs / 1_000).toFixed(1)} s`,
    `all keys in one shard: ${told(oneShard.quiet)}`,
    `while it moves: ${told(oneShard.moving)}`,
    `while it splits: ${told(oneShard.splitting)}`,
  ].join('\n')
}
