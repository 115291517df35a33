import { SeededRandom } from '@troupe/core'
import test from 'ava'
import { drawProgram } from './generator.ts'
import { ADDED, MEMBERS, partsOf } from './program.ts'

test('generated programs use each member of ctx, hanging handlers, the page, a new type, rich values and outages', (t) => {
  const parts = Array.from({ length: 300 }, (_, seed) => partsOf(drawProgram(new SeededRandom(seed), 3))).flat()
  const drawn = new Set(parts.flatMap(({ op, node, to }) => [op, node, to]))

  t.deepEqual(
    [...Object.values(MEMBERS), 'hang', 'page', ADDED, 'reshape', 'query write', 'new indexes', 'outage'].filter(
      (each) => !drawn.has(each),
    ),
    [],
  )
})
