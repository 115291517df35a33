/**
 * The only tests that `--retry` repeats. Each one asserts on a measurement of real time, which other tests can spoil by taking the CPU.
 * Any other test that fails only sometimes shows a fault, in the test or in the product.
 *
 * `title` is written as in `file`, and no other test has it.
 */
export const REPEATS = [
  {
    file: 'bench/values/values.test.ts',
    title: 'a value of 15 MiB stalls neither heartbeats nor other keys of its shard, over WebSockets',
    reason: 'compares the latencies of three busy processes, and counts their elections',
  },
  {
    file: 'packages/data/src/rows/rows.test.ts',
    title: 'a write takes as long with many rows as with few [real time]',
    reason: 'allows 500 ms for 5,000 writes',
  },
  {
    file: 'packages/files/src/gateway/parsers.test.ts',
    title: 'XML at all its limits is parsed in linear time',
    reason: 'allows 2 s for each document',
  },
  {
    file: 'packages/testkit/src/simulation/simulate.test.ts',
    title: 'an endless series of turns, or of messages in one turn, at one instant is a violation [real time]',
    reason: 'a stall of 200 ms triggers the limit of a turn before the limit of an instant',
  },
]
