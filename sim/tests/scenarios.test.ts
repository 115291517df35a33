// [slow]
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { scenarioNames } from '../shared/scenario-files.ts'
import { isOfKeyspaces, passes, seedsOf } from '../shared/scenario-test.ts'

/** Promises, each with the scenario that checks it. A scenario needs no line here: the slow suite runs all files. */
const laws: readonly (readonly [promise: string, scenario: string])[] = [
  ['messages between two actors stay in order, and only a lost connection loses any (law 1)', 'pair-order'],
  ['a synchronous handler creates no promise, and a flood delays a timer by one slice (law 3)', 'fairness'],
  ['N failures are N restarts, and one more stops the actor (law 7)', 'supervision'],
  ['limits of nested supervisors multiply, and failing set-ups wait between attempts (law 7)', 'escalation'],
  ['cohorts stop in reverse order and start in order, without temporary siblings (law 8)', 'supervision'],
  ['a stop during an await runs each clean-up once, and keeps its time limit (law 9)', 'endings'],
  ['large messages arrive unchanged, and no later message overtakes them (law 1, law 10)', 'large-messages'],
  ['the queues of a slow receiver are bounded on both sides, and never stop (law 19)', 'slow-receiver'],
  ['a producer stays near the capacity, and no stream completes with values missing (law 19)', 'backpressure'],
  ['each watch brings one notice, after everything the target sent (law 10)', 'remote-watch'],
  [
    'nodes that dial each other at the same time keep one link, and read no frame of an older one (law 1)',
    'simultaneous-dials',
  ],
  [
    'system messages are numbered without a gap, and not repeated after their acknowledgement (law 10)',
    'system-messages',
  ],
  ['a short connection loss has no effect, and a long one is one death of that run (law 11)', 'remote-watch'],
  ['a node that was stalled accuses no other (law 15)', 'remote-watch'],
  ['each overflow policy drops the message it says, and offers keep their order (law 12)', 'mailboxes'],
  ['an answered ask was handled once, an unsent one never, and none outlives its deadline (law 13)', 'remote-asks'],
  ['all nodes list the same actors after all faults, and each of them answers', 'receptionist'],
  ['malformed frames close their own link only (law 17)', 'hostile-frames'],
  ['nodes of two versions watch each other during upgrades and downgrades (law 17)', 'mixed-versions'],
  ['a full link delays no heartbeat (law 19)', 'saturated-link'],
  ['no healthy member is declared down, even by a node that was stalled (law 15)', 'membership'],
  ['all nodes see the same members after a partition, and no removed one returns (law 14)', 'membership-healing'],
  ['reaching the wrong process under an address marks no member as down', 'swapped-addresses'],
  ['two sides of a partition never both continue (law 14)', 'split-brain'],
  ['two sides never both continue if only one has heard of a change of members (law 14)', 'split-by-hearsay'],
  ['a cluster continues if members are lost while the others are restarted', 'rolling-restarts'],
  [
    'two sides never both continue if a member is restarted on the side it has decided against (law 14)',
    'changed-sides',
  ],
  ['two sides that want one lease never both continue (law 14)', 'split-brain-lease'],
  ['a side that loses its lease, or the lease owner, stops soon if the other one continues (law 14)', 'lost-lease'],
  ['nodes that start together and find each other late form one cluster', 'discovery'],
  ['a cluster has at most one valid instance of a singleton, and one in the end (law 16)', 'singleton'],
  ['a singleton that moves loses no message (law 16)', 'singleton-handover'],
  ['a message from a producer is handled once and in order while the consumer runs', 'delivery'],
  ['a published message reaches each subscriber at most once, and all of them after all faults', 'topics'],
  ['a request gets its own answer and runs once, wherever its actor runs (laws 25 to 30)', 'actor-programs'],
  ['a balancer loses no acknowledged request, and repeats only idempotent ones', 'balancers'],
  [
    'a distributed cache answers no value older than an earlier one, or than an acknowledged change',
    'distributed-caches',
  ],
  ['a distributed cache with failover answers no value older than an acknowledged change', 'cache-failover'],
  ['a distributed cache answers each reader with current values of its version (C8)', 'cache-versions'],
  ['caches on one server acknowledge no change that a crash could undo (C10)', 'cache-outages'],
  ['a replicated actor answers like one plain object, and acts once by itself (R9, R14 to R16)', 'replicated-actors'],
  ['an entity is one object for all nodes, wherever it runs, and no alarm is lost', 'entities'],
  ['a durable message is handled once and in order, or an operator moves it to the dead letters', 'entities-waiting'],
  ['generated programs of entities agree with a reference model (laws E1 to E15)', 'entity-programs'],
  ['workflows keep their laws through crashes in their steps, and changes of their code (laws W1 to W6)', 'workflows'],
  ['a queue loses no job, and keeps its order and its limits (laws Q1 to Q9)', 'queues'],
  ['generated programs of jobs agree with the table of their states (laws Q10 and Q11)', 'job-programs'],
  ['a call in a transaction takes effect once if that commits, and never otherwise', 'outbox'],
  ['small trouble ends no process, loses nothing, and is over a minute later', 'bad-day'],
  ['each handler sees the true caller, and no client reaches what it is not allowed to (law 18)', 'callers'],
  ['a store loses nothing by the mistakes of an operator, and serves once they are undone', 'operator-mistakes'],
  ['a stranger breaks nothing and changes no prototype (law 18)', 'hostile-frames'],
  ['senders that are ten times too fast fill no memory and delay no notice (law 19)', 'overload'],
  ['a stranger without the secret reaches no actor, whatever it has overheard (law 18)', 'strangers'],
]

/**
 * Scenarios of laws that only the slow suite runs: expensive ones with quick tests in `packages`, and each one at its
 * second use.
 */
const slowOnly = new Set([
  'slow-receiver',
  'backpressure',
  'overload',
  'large-messages',
  'singleton',
  'cache-failover',
  'cache-outages',
  'replicated-actors',
  'cache-versions',
  'changed-sides',
  'discovery',
  'entities',
  'entities-waiting',
  'queues',
  'job-programs',
  'outbox',
  'operator-mistakes',
  'entity-programs',
  'fairness',
  'delivery',
  'balancers',
  'hostile-frames',
  'mixed-versions',
  'split-by-hearsay',
  'swapped-addresses',
  'rolling-restarts',
  'singleton-handover',
  'saturated-link',
  'callers',
  'workflows',
  'bad-day',
])

for (const [i, [promise, name]] of laws.entries()) {
  const declare = slowOnly.has(name) ? slowTest : test
  slowOnly.add(name)
  // The slow suite checks the determinism of one seed of each law, and the quick suite that of every eighth law.
  const recheckOneIn = isSlow ? seedsOf(name) : Number(i % 8 === 0)
  declare(`under simulated faults, ${promise}`, (t: ExecutionContext) => passes(t, name, promise, recheckOneIn))
}

for (const name of scenarioNames()) {
  if (isOfKeyspaces(name) || laws.some(([, scenario]) => scenario === name)) continue
  slowTest(`the scenario ${name} has no violation`, (t) => passes(t, name, name, seedsOf(name)))
}
