// [slow] [real time]

import { noPostgres } from '@troupe/test-tools/postgres-server'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { main } from '../command.ts'

for (const store of ['embedded', 'postgres']) {
  const title = `a new sorted index fills itself, and gives the right pages and counts: ${store}`
  if (store === 'postgres' && noPostgres !== null) test.skip(`${title} [${noPostgres}]`, () => {})
  else
    slowTest(title, async (t) => {
      const lines: string[] = []
      const print = (line: string): void => void lines.push(line)
      // The bench checks each page and count.
      const status = await main(['lists', '--quick', '--rounds=1', `--store=${store}`], { log: print, error: print })
      t.is(status, 0)
      t.regex(lines.join('\n'), new RegExp(`${store} +300 `))
    })
}
