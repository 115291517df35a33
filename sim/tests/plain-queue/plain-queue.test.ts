// [slow]
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { compare } from './compare.ts'
import { programOf } from './programs.ts'

const FROM = Number(process.env.TROUPE_FIRST_SEED ?? 0)

for (let seed = FROM; seed < FROM + times(27, 1_000); seed++) {
  const program = programOf(seed)
  test.serial(`Troupe serves what a plain queue serves: ${program.shape}, seed ${seed} (law 20)`, async (t) => {
    t.deepEqual(await compare(program), [])
  })
}
