import { createHash } from 'node:crypto'
import test from 'ava'
import { power } from './power.ts'

test('power is exact for whole results, and at the ends of its range', (t) => {
  t.deepEqual([power(3, 5), power(16, 10), power(0.7, 1), power(0, 0), power(1, 0.3)], [243, 2 ** 40, 0.7, 1, 1])
  t.deepEqual([power(0, 0.5), power(2, 5_000), power(0.5, Infinity)], [0, Infinity, 0])
})

test('power agrees with the operator to 13 digits', (t) => {
  for (const base of [0.001, 0.7, 1.5, 900])
    for (const exponent of [-2, 0.001, 0.5, 2.5, 31])
      t.true(Math.abs(power(base, exponent) / base ** exponent - 1) < 1e-13)
})

// Compilers for other CPUs may fuse a multiplication and an addition, which rounds differently.
const onX64 = process.arch === 'x64' ? test : test.skip

onX64('the arithmetic that simulated code may use has the same bits on each release of Node [needs x64]', (t) => {
  const hash = createHash('sha256')
  for (let i = 1; i <= 2_000; i++) {
    const x = i / 97
    hash.update(
      Float64Array.of(power(0.7, x), Math.exp(-x), Math.log(x), Math.log2(x), Math.cbrt(x), x ** 2, 2 ** (i - 1_000)),
    )
  }
  t.is(hash.digest('hex').slice(0, 16), '7bd117ff9446376c')
})
