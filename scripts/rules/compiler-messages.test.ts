// [slow]
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { slowTest } from '@troupe/test-tools/slow-suite'

const root = fileURLToPath(new URL('../..', import.meta.url))

const START = [
  "import { type ActorSystem, actor, protocol } from '@troupe/core'",
  "import { pool, RoundRobin } from '@troupe/strategies/balancing'",
  'declare const system: ActorSystem',
  "const counter = actor('counter', (_, args: { start: number }) => ({ get: () => args.start }))",
]

/** A line of a program, and what the compiler says about it. */
const LINES = [
  ['system.spawn(counter)', /this actor needs spawn\(actor, \{ args \}\)/],
  ["actor('parent', (ctx) => ({ add: () => ctx.spawn(counter) }))", /this actor needs spawn\(actor, \{ args \}\)/],
  ["system.spawn(counter, { name: 'a' })", /Property 'args' is missing/],
  ["system.spawn(counter, { args: { start: '1' } })", /TS2322: Type 'string' is not assignable to type 'number'/],
  ['pool(counter, { size: 2, strategy: new RoundRobin() })', /Property 'args' is missing/],
  ["actor('sum', () => ({ add: (a: number, b: number) => a + b }))", /a handler takes one payload/],
  ["protocol<{ add: (a: number, b: number) => number }>('sum')", /a handler takes one payload/],
  ["export const wrapper: ActorSystem['spawn'] = (one, ...options) => system.spawn(one, ...options)", /^$/],
]

slowTest('the compiler names a missing args, and a second parameter of a handler', (t) => {
  // Git ignores this folder, and the packages resolve from it.
  mkdirSync(join(root, 'sim/dist'), { recursive: true })
  const folder = mkdtempSync(join(root, 'sim/dist/mistakes-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const project = { extends: join(root, 'tsconfig.check.json'), include: [], files: ['main.ts'] }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(project))
  writeFileSync(join(folder, 'main.ts'), [...START, ...LINES.map(([line]) => line)].join('\n'))

  const tsc = join(root, 'node_modules/typescript/bin/tsc')
  const errors = spawnSync(process.execPath, [tsc], { cwd: folder, encoding: 'utf8' }).stdout.split(/^(?=main\.ts)/m)

  for (const [i, [line, message]] of LINES.entries())
    t.regex(errors.filter((error) => error.startsWith(`main.ts(${START.length + i + 1},`)).join(''), message, line)
})
