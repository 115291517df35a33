// [slow] [real time] [release]
import { execFile } from 'node:child_process'
import { readdirSync, writeFileSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { printed } from '@troupe/test-tools/printed'
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'

const run = promisify(execFile)
const folder = dirname(fileURLToPath(import.meta.url))

/** Starts another process with its own Node options, so it needs some that run TypeScript. */
const STARTS_PROCESSES = 'web-socket-pair'
/** Starts processes too, and takes a minute. */
const RESTARTS_PROCESSES = 'rolling-restart'

/** Expected output of each example. */
const PRINTS: Readonly<Record<string, string>> = {
  hello: 'hello, the count is 42',
  supervision: `
  divider: starting
  tally: starting
100 / 4 = 25
100 / 0 = failed, handler
  divider: starting
  tally: starting
100 / 5 = 20
100 / 0 = failed, handler
  divider: starting
  tally: starting
100 / 8 = 12.5
100 / 0 = failed, handler
the third failure was one too many: /user/boss/divider: division by zero
100 / 10 = not-sent, stopped`,
  balancing: `
round-robin: abcabcabcabc
weighted: abcaabcaabca
random: 12 answers
least connections: 12 answers
hash: each key always to the same node: true
least loaded, a and b busy for others: ccc`,
  caching: `
memory: 100 gets at once, 1 load
grace: b2, and with its source down b2
disk: first run finds undefined
disk: second run finds v
distributed: 3 users get c3, c3, c3`,
  replication: `
primary-backup: 70 left; The primary and one backup have it in memory.
synchronous: 70 left; Every replica of the view has it in memory.
asynchronous: some left; The primary has it in memory, nobody else need have it yet.
voting: red, with one replica of three gone
failover: used by first
failover: used by second
failover: the first one's late request is refused, STALE_EPOCH`,
  consensus: `
the bank has 700 left
without its leader: ann has 200, bob 100
refused by all alike: bob has too little
acknowledged means: A majority of the voters has it in its storage, at one place of one order, and it is applied there.`,
  'consensus-paxos': `
the lock: 1 of 2 got it
the counter: 100 after 100 changes by two
Ada: seats of Ada
Grace: seats of Ada,Grace
Edsger: no seat left
doubled: 100 to 200
one of three left: NO_MAJORITY, not-sent`,
  routing: `
Ada: greeter 2
Grace: greeter 1
Edsger: greeter 3
Ada: greeter 2
  greeter 1 learns "bonjour"
  greeter 2 learns "bonjour"
  greeter 3 learns "bonjour"
resized: Grace: greeter 1
  greeter 1 learns "hola"
  greeter 1 learns "ciao"
failed, handler
Alan: greeter 5
Barbara: greeter 6
Tony: greeter 7`,
  sharding: `
hash: apple blue, banana green, cherry red, date red, elderberry green, fig blue, grape red
with one more shard these move, and only to it: cherry white
range: banana=1 cherry=2 date=3 elderberry=4
asked: red,green
column: { name: 'Ada', city: 'London' }`,
  observables: `
peers of a: none
peers of a: b
observed by 1
observed by 2
at 200 ms: 19 °C
at 300 ms: 20 °C
at 400 ms: 21 °C
at 500 ms: 22 °C
at 700 ms: calm at 22 °C
the thermometer has stopped
peers of a: none
b sees a go: left`,
  mailboxes: `
reject, then offer
  no room for 3: wait
  no room for 4: wait
  printed 1
  printed 1 2
  printed 1 2 3
  printed 1 2 3 4
drop-oldest
  lost: print 1, mailbox-full
  printed 2
  printed 2 3
priority
  cancelled
  printed 1
  printed 1 2
  printed 1 2 3
  kept for later: print 4`,
  waiting: `
1000 ms: tea is 3: asked before the prices were there
2600 ms: 1 row: asked meanwhile, did not wait
3500 ms: reloaded
3500 ms: tea is 4: waited for the reload`,
  deadlines: `
in time: one tea
too slow: unknown, timeout
late by 0 ms: order
late by 300 ms: take
asks itself: failed, self-ask
a circle: /user/b > /user/a
late by 0 ms: settle
late by 0 ms: settle
in a circle: unknown, timeout`,
  inspection: `
  tell sell: completed
  ask sell: completed
state: { sold: 2 }
/user/counter: suspended, 3 queued
  tell sell: completed
  tell sell: completed
  tell sell: completed
  ask sell: completed
failures 0, dead letters {}
before the stop: actors still work
the actors are gone
the till is closed with 700 cents`,
  cluster: `
away from a: true; with a newer fence: true
c can reach a consumer
confirmed: number 1, printed: read all about it, a page`,
  'web-socket-pair': `
hello world, from another process
the greeter is gone: stopped`,
}

for (const [name, expected] of Object.entries(PRINTS)) {
  test(`example ${name} prints the output in its comments`, async (t) => {
    const file = join(folder, `${name}.ts`)
    const text = name === STARTS_PROCESSES ? await ran(t, file) : await printed(file)

    // The machine decides how many unacknowledged writes are lost, and which node is slow.
    const said = text
      .trimEnd()
      .replace(/(?<=asynchronous: )(0|70|100)(?= left)/, 'some')
      .replace(/(?<=busy for others: )[abc]{3}$/, 'ccc')
    t.is(said, expected.replace(/^\n/, ''))
  })
}

slowTest(
  'no request fails while five processes are restarted, and a killed one loses those it has begun [release]',
  async (t) => {
    const file = join(folder, `${RESTARTS_PROCESSES}.ts`)
    const ended = await ran(t, file, '10000')
    const killed = await ran(t, file, '2000', 'SIGKILL')

    t.regex(
      ended,
      /^10000 requests, \d+ restarts by SIGTERM: { answered: 10000, failed: 0, unknown: 0, 'not-sent': 0 }\n$/,
    )
    const [, restarts, unknown] = /(\d+) restarts by SIGKILL: .* failed: 0, unknown: (\d+), 'not-sent': 0 }/.exec(
      killed,
    )!
    t.true(Number(unknown) <= 10 * Number(restarts), killed)
  },
)

test('every small example is tested here', (t) => {
  const files = readdirSync(folder).filter(
    (file) => file.endsWith('.ts') && !/\.(test|browser)\.ts$/.test(file) && !file.startsWith('.'),
  )

  t.deepEqual(files.map((file) => file.slice(0, -3)).sort(), [...Object.keys(PRINTS), RESTARTS_PROCESSES].sort())
})

/** Runs a program: from its sources in the slow suite, else as plain JavaScript, which takes a sixth of the time. */
async function ran(t: ExecutionContext, file: string, ...args: string[]): Promise<string> {
  if (isSlow) return (await run(process.execPath, [join(folder, '..', 'scripts', 'run.mjs'), file, ...args])).stdout
  const programs = await bundlePrograms([file])
  t.teardown(() => programs.remove())
  return (await run(process.execPath, [programs.path(file), ...args])).stdout
}

/** Runs an example as `npm run example` does. */
const example = (name: string): Promise<{ readonly stdout: string }> =>
  run(process.execPath, [fileURLToPath(new URL('../scripts/example.mjs', import.meta.url)), name])

slowTest('npm run example takes a path for the name of an example', async (t) => {
  t.is((await example('examples/hello.ts')).stdout, 'hello, the count is 42\n')
})

test('npm run example suggests the name that was meant', async (t) => {
  const failed = { code: 2, stderr: '' }
  const { code, stderr } = await example('helo.ts')
    .catch((error: typeof failed) => error as typeof failed)
    .then((end) => ({ ...failed, ...end }))

  t.is(code, 2)
  t.regex(stderr, /^there is no example named helo\.ts; did you mean hello\?\n/)
})

slowTest('a program ends silently if the reader closes the pipe', async (t) => {
  const dir = await mkdtemp(join(tmpdir(), 'troupe-'))
  t.teardown(() => rm(dir, { recursive: true, force: true }))
  const program = join(dir, 'endless.ts')
  writeFileSync(program, `setInterval(() => console.log('x'.repeat(100_000)))`)

  const { stdout, stderr } = await run('sh', ['-c', `node scripts/run.mjs ${program} | head -c 3`])

  t.is(stdout, 'xxx')
  t.is(stderr, '')
})
