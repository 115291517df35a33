// [slow] [real time]
import { anyOf } from '@troupe/test-tools/any-of'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { main } from '../command.ts'
import type { Figures } from './values.ts'

slowTest('a value of 15 MiB stalls neither heartbeats nor other keys of its shard, over WebSockets', async (t) => {
  t.timeout(300_000)
  // A request that waited for the whole write would take as long as it does.
  await anyOf(t, 0.6, async () => {
    const lines: string[] = []
    const print = (line: string): void => void lines.push(line)
    t.is(await main(['values', '--quick', '--store=embedded', '--json'], { log: print, error: print }), 0, lines.join())
    const { figures } = JSON.parse(lines[0]!) as { readonly figures: readonly Figures[] }
    return Math.max(...figures.map(({ elections, busy, writeMs }) => elections + busy[2] / writeMs))
  })
})
