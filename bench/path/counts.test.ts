// [slow] [real time]
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { nodeOptions } from '@troupe/test-tools/node-options'
import test from 'ava'

/** The counts of all roles for one request. V8 does not optimize here, so the bytes exceed those of `npm run bench -- path`. */
const RECORD = {
  actor: {
    write64: { messages: 6.3, asks: 5, 'allocated bytes': 63_400, 'socket writes': 0.24 },
    read64: { messages: 6.4, asks: 5, 'allocated bytes': 36_400, 'socket writes': 0.36 },
    write1: { messages: 18, asks: 5, 'allocated bytes': 159_300, 'socket writes': 8 },
    read1: { messages: 15, asks: 5, 'allocated bytes': 103_600, 'socket writes': 8 },
  },
  awaitingBackups: {
    write64: { messages: 7.3, asks: 6, 'allocated bytes': 61_300, 'socket writes': 0.25 },
    read64: { messages: 7.1, asks: 6, 'allocated bytes': 39_500, 'socket writes': 0.36 },
    write1: { messages: 19, asks: 6, 'allocated bytes': 159_700, 'socket writes': 8 },
    read1: { messages: 7.1, asks: 6, 'allocated bytes': 55_700, 'socket writes': 4.04 },
  },
}
/** For another version of Node, and for a heartbeat that falls into a load. */
const TOLERANCE = 1.15

for (const [setup, rows] of Object.entries(RECORD))
  test(`a request on the path "${setup}" takes no more work than recorded`, async (t) => {
    const program = fileURLToPath(new URL('one-process.ts', import.meta.url))

    const flags = [...nodeOptions, '--no-opt', '--no-maglev', '--expose-gc']
    const { stdout } = await promisify(execFile)(process.execPath, [...flags, program, setup])

    const counted = JSON.parse(stdout)
    for (const [row, figures] of Object.entries(rows))
      for (const [figure, recorded] of Object.entries(figures)) {
        const count = counted[row][figure]
        t.true(count > 0 && count <= recorded * TOLERANCE, `${row}: ${count} ${figure}, and ${recorded} are recorded`)
      }
  })
