// [slow] [release] [real time]

import { noPostgres } from '@troupe/test-tools/postgres-server'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { main } from '../command.ts'

const TITLE = 'the bench of the outbox and the views gets each job and each state'

if (noPostgres !== null) test.skip(`${TITLE} [${noPostgres}]`, () => {})
else
  slowTest(TITLE, async (t) => {
    t.timeout(120_000)
    const lines: string[] = []
    const print = (line: string): void => void lines.push(line)
    t.is(await main(['postgres', '--quick', '--rounds=1'], { log: print, error: print }), 0)
    t.regex(
      lines.join('\n'),
      /\d +direct: ms from a commit.*\d +ms to find it with the index.*\d +saves a second if materialized/s,
    )
  })
