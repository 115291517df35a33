/**
 * Counts the seeds of each violation, without shrinking: `node scripts/task.mjs sim/scenarios/whole-path/tally.ts FIRST COUNT`.
 * For a single seed it also prints the faults and the history.
 */
import { simulate } from '@troupe/testkit'
import { wholePath } from '../whole-path.ts'

const [first = 0, count = 100] = process.argv.slice(2).map(Number)
if (!Number.isInteger(first) || !Number.isInteger(count) || count < 1) {
  console.error('usage: tally.ts [FIRST_SEED] [NUMBER_OF_SEEDS]')
  process.exit(2)
}

const found = new Map<string, { readonly message: string; readonly seeds: number[] }>()
for (let seed = first; seed < first + count; seed++) {
  const { violations, nemesis, history } = await simulate({ scenario: wholePath, seed })
  if (count === 1) for (const event of [...nemesis, ...history]) console.log(JSON.stringify(event))
  for (const { name, message } of violations) {
    found.getOrInsert(name, { message, seeds: [] }).seeds.push(seed)
  }
}
for (const [name, { message, seeds }] of found) {
  console.log(`${name}: ${seeds.length} seeds, such as ${seeds.slice(0, 8).join(', ')}\n  ${message}`)
}
const { user, system } = process.cpuUsage()
console.log(
  `${count} seeds, ${found.size} kinds of violations, ${Math.round((user + system) / 1_000 / count)} ms of CPU each`,
)
process.exitCode = found.size === 0 ? 0 : 1
