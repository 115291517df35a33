import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { Cluster, ELECTION_MS } from '../../testing/raft/cluster.ts'
import { Walk } from '../../testing/raft/walk.ts'
import {
  type Configuration,
  type ConfigurationChange,
  changedBy,
  committedBy,
  isVoter,
  LEAVE_JOINT,
  type MemberChange,
  membersOf,
  NOBODY,
  voteResult,
} from './core/configuration.ts'
import type { RaftMessage } from './core/message.ts'
import type { RaftCore, RaftCoreOptions } from './core/raft-core.ts'
import { type Entry, ORIGIN } from './core/raft-log.ts'
import { beginning } from './core/ready.ts'

const DATA = new Uint8Array(1)
const TRIO = ['1', '2', '3']

test('a member that returns with a later term does not depose an active leader', (t) => {
  const cluster = new Cluster(TRIO, { preVote: true })
  const leader = cluster.elect('1')
  cluster.cutOff.add('3')
  cluster.pass(10 * ELECTION_MS)

  cluster.cutOff.clear()
  cluster.pass(10 * ELECTION_MS)

  t.is(leader.role, 'leader')
  t.is(leader.term, 1)
  t.is(cluster.core('3').leader, '1')
})

test('the next append carries the commit index, which is sent by itself if there is none for a while', (t) => {
  const cluster = new Cluster(TRIO, { commitDelayMs: 5 })
  const leader = cluster.elect('1')
  cluster.pass(5)
  const follower = cluster.core('2')

  leader.propose(DATA)
  cluster.settle()
  t.is(leader.log.committed, leader.log.lastIndex)
  t.is(follower.log.committed, leader.log.lastIndex - 1)

  leader.propose(DATA)
  cluster.settle()
  t.is(follower.log.committed, leader.log.lastIndex - 1)

  cluster.pass(5)
  t.is(follower.log.committed, leader.log.lastIndex)
})

test('a removed member learns at once that it is removed', (t) => {
  const cluster = new Cluster(TRIO, { commitDelayMs: 5 })
  const leader = cluster.elect('1')
  cluster.pass(5)

  leader.proposeChange({ steps: [{ id: '3', to: 'removed' }], transition: 'auto' })
  cluster.settle()

  t.deepEqual(cluster.core('3').configuration.voters, ['1', '2'])
})

// Rest

/** A group in which nothing happens for a while. */
function quiet(options: Partial<RaftCoreOptions> = {}): { cluster: Cluster; leader: RaftCore; follower: RaftCore } {
  const cluster = new Cluster(TRIO, { preVote: true, restAfterMs: ELECTION_MS, ...options })
  const leader = cluster.elect('1')
  leader.propose(DATA)
  cluster.pass(3 * ELECTION_MS)
  return { cluster, leader, follower: cluster.core('2') }
}

const deadlines = (cluster: Cluster): number[] => TRIO.map((id) => cluster.core(id).deadline)

test('a group without requests quiesces, and none of its members has a deadline', (t) => {
  const { cluster } = quiet()
  t.deepEqual(deadlines(cluster), [Infinity, Infinity, Infinity])
  t.true(deadlines(quiet({ restAfterMs: Infinity }).cluster).every(Number.isFinite))
  const alone = new Cluster(['1'], { restAfterMs: ELECTION_MS })
  alone.elect('1')
  alone.pass(3 * ELECTION_MS)
  t.is(alone.core('1').deadline, Infinity)
})

test('a write, a read, a transfer and a vote request wake a quiescent group', (t) => {
  const requests: Record<string, (leader: RaftCore, nowMs: number) => void> = {
    write: (leader) => void leader.propose(DATA),
    read: (leader, nowMs) => leader.read(1, nowMs),
    transfer: (leader, nowMs) => void leader.transfer('2', nowMs),
    vote: (leader, nowMs) => {
      const { last } = leader.log
      leader.step({ kind: 'vote', from: '3', to: '1', term: 2, isPre: true, last, isTransfer: false }, nowMs)
    },
  }
  for (const [name, request] of Object.entries(requests)) {
    const { cluster, leader } = quiet()
    request(leader, cluster.nowMs)
    cluster.settle()
    t.true(deadlines(cluster).every(Number.isFinite), name)
    t.is(cluster.core('3').log.committed, leader.log.lastIndex, name)

    cluster.pass(4 * ELECTION_MS)
    t.deepEqual(deadlines(cluster), [Infinity, Infinity, Infinity], name)
    t.is(TRIO.filter((id) => cluster.core(id).role === 'leader').length, 1, name)
  }
})

test('quiescent members elect another leader as soon as their host misses the old one', (t) => {
  let drawn = 0
  const { cluster, follower } = quiet({ random: (bound) => (++drawn * 37) % bound })
  cluster.cutOff.add('1')
  cluster.pass(10 * ELECTION_MS)
  t.is(follower.leader, '1')

  for (const id of ['2', '3']) cluster.core(id).leaderLost(cluster.nowMs)
  cluster.pass(ELECTION_MS)

  t.is(TRIO.slice(1).filter((id) => cluster.core(id).role === 'leader').length, 1)
})

test('a group quiesces without a member that is absent, and that member gets its entries when it returns', (t) => {
  const { cluster, leader } = quiet()
  cluster.cutOff.add('3')
  cluster.core('3').leaderLost(cluster.nowMs)
  leader.propose(DATA)
  cluster.pass(3 * ELECTION_MS)
  t.true(Number.isFinite(leader.deadline))

  leader.unreachable('3')
  cluster.pass(3 * ELECTION_MS)
  t.deepEqual(deadlines(cluster).slice(0, 2), [Infinity, Infinity])

  cluster.cutOff.clear()
  cluster.pass(6 * ELECTION_MS)
  t.is(cluster.core('3').log.committed, leader.log.lastIndex)
  t.is(leader.term, 1)
  t.deepEqual(deadlines(cluster), [Infinity, Infinity, Infinity])
})

test('a leader without an active majority does not quiesce', (t) => {
  const { cluster, leader } = quiet()
  for (const id of ['2', '3']) {
    cluster.cutOff.add(id)
    leader.unreachable(id)
  }
  leader.unquiesce(cluster.nowMs)
  cluster.pass(3 * ELECTION_MS)

  t.is(leader.role, 'follower')
})

test('a member that misses a leader by mistake deposes nobody', (t) => {
  const { cluster, leader, follower } = quiet()
  follower.leaderLost(cluster.nowMs)
  cluster.pass(10 * ELECTION_MS)

  t.is(leader.role, 'leader')
  t.is(leader.term, 1)
})

test('a busy follower that loses its leader begins an election sooner, but not without a pre-vote or during a lease', (t) => {
  const gainedMs = (cluster: Cluster): number => {
    const leader = cluster.core('1')
    const follower = cluster.core('2')
    const { term } = leader
    const before = follower.deadline
    follower.leaderLost(cluster.nowMs)
    const gained = before - follower.deadline
    cluster.pass(10 * ELECTION_MS)
    t.like(leader, { role: 'leader', term })
    return gained
  }
  const busy = (preVote: boolean): Cluster => quiet({ restAfterMs: Infinity, checkQuorum: true, preVote }).cluster

  t.true(gainedMs(busy(true)) > ELECTION_MS / 4)
  t.is(gainedMs(busy(false)), 0)
  t.is(gainedMs(leased(true)), 0)
})

test('a leader that was started again is replaced at its first vote request, though the others are quiescent', (t) => {
  const { cluster, leader } = quiet()
  const { snapshot } = beginning(TRIO)
  const hard = { term: leader.term, vote: '1', commit: leader.log.committed }
  cluster.start('1', { hard, snapshot, entries: leader.log.from(leader.log.firstIndex, Infinity)! })

  cluster.pass(2 * ELECTION_MS)

  t.is(cluster.core('1').role, 'leader')
  t.is(cluster.core('2').leader, '1')
})

test('a group with a member of a version that does not quiesce keeps sending heartbeats', (t) => {
  const { cluster, leader } = quiet()
  const { snapshot } = beginning(TRIO)
  const entries = leader.log.from(leader.log.firstIndex, Infinity)!
  const hard = { term: 1, vote: '1', commit: leader.log.committed }
  cluster.start('3', { hard, snapshot, entries }, { restAfterMs: Infinity })
  cluster.pass(10 * ELECTION_MS)

  t.is(leader.role, 'leader')
  t.is(leader.term, 1)
  t.true(Number.isFinite(leader.deadline))
  t.is(cluster.core('3').leader, '1')
})

test('an active leader does not answer vote requests (Ongaro 2014, 4.2.3)', (t) => {
  const cluster = new Cluster(TRIO)
  const leader = cluster.elect('1')
  cluster.pass(10 * ELECTION_MS)
  const { last } = leader.log

  leader.step({ kind: 'vote', from: '3', to: '1', term: 9, isPre: false, last, isTransfer: false }, cluster.nowMs)

  t.is(leader.role, 'leader')
})

test('a refused vote request does not delay the next election (Ongaro & Ousterhout 2014, §5.2)', (t) => {
  const cluster = new Cluster(TRIO)
  const core = cluster.core('1')
  const { deadline } = core

  core.step({ kind: 'vote', from: '3', to: '1', term: 9, isPre: false, last: ORIGIN, isTransfer: false }, 50)

  t.is(core.term, 9)
  t.is(core.deadline, deadline)
})

test('a candidate of an earlier term learns the later one (Ongaro & Ousterhout 2014, figure 2)', (t) => {
  const cluster = new Cluster(TRIO)
  const core = cluster.core('1')
  const vote = { kind: 'vote', to: '1', isPre: false, last: ORIGIN, isTransfer: false } as const
  core.step({ ...vote, from: '2', term: 9 }, 0)
  core.ready(0)

  core.step({ ...vote, from: '3', term: 5 }, 0)

  t.like(core.ready(0)?.afterPersist[0], { kind: 'vote-reply', to: '3', term: 9, isGranted: false })
})

test('a leader without an active majority steps down (Ongaro 2014, 6.2)', (t) => {
  const cluster = new Cluster(TRIO)
  const leader = cluster.elect('1')
  cluster.cutOff.add('1')

  cluster.pass(2 * ELECTION_MS)

  t.is(leader.role, 'follower')
})

test('a candidate does not lead before its own vote is on disk', (t) => {
  const cluster = new Cluster(TRIO)
  const core = cluster.core('1')
  core.campaign(0)
  const { last } = core.log
  const vote = { kind: 'vote-reply', to: '1', term: 1, isPre: false, last, committed: last, isGranted: true } as const
  core.step({ ...vote, from: '2' }, 0)
  core.step({ ...vote, from: '3' }, 0)
  t.is(core.role, 'candidate')

  core.step({ ...vote, from: '1' }, 0)

  t.is(core.role, 'leader')
})

test('votes for a longer log that was lost in a crash do not count', (t) => {
  const cluster = new Cluster(TRIO)
  const core = cluster.core('1')
  core.campaign(0)
  const vote = {
    kind: 'vote-reply',
    to: '1',
    term: 1,
    isPre: false,
    committed: core.log.last,
    isGranted: true,
  } as const
  core.step({ ...vote, from: '1', last: core.log.last }, 0)

  core.step({ ...vote, from: '2', last: { term: 1, index: 2 } }, 0)
  t.is(core.role, 'candidate')
  core.step({ ...vote, from: '3', last: core.log.last }, 0)
  t.is(core.role, 'leader')
})

test('an entry of an earlier term is not committed by counting copies (Ongaro & Ousterhout 2014, figure 8)', (t) => {
  const cluster = new Cluster(TRIO)
  const old: Entry = { term: 2, index: 2, data: DATA, change: null }
  const { snapshot } = beginning(TRIO)
  cluster.start('1', { hard: { term: 3, vote: null, commit: 1 }, snapshot, entries: [old] })
  const core = cluster.core('1')
  core.campaign(0)
  const answer = { from: '1', to: '1', term: 4 } as const
  const vote = { ...answer, kind: 'vote-reply', isPre: false, last: old, committed: snapshot, isGranted: true } as const
  core.step(vote, 0)
  core.step({ ...vote, from: '2' }, 0)

  core.step({ ...answer, from: '2', kind: 'append-reply', index: 2, hint: null }, 0)
  t.is(core.log.committed, 1)
  core.step({ ...answer, from: '2', kind: 'append-reply', index: 3, hint: null }, 0)
  core.step({ ...answer, kind: 'append-reply', index: 3, hint: null }, 0)
  t.is(core.log.committed, 3)
})

test('a new member gets a snapshot, and so knows all members', (t) => {
  const cluster = new Cluster(TRIO)
  const leader = cluster.elect('1')
  cluster.start('4', beginning([]))

  leader.proposeChange({ steps: [{ to: 'voter', id: '4' }], transition: 'auto' })
  cluster.settle()
  cluster.pass(ELECTION_MS)

  t.deepEqual(cluster.core('4').configuration, { ...NOBODY, voters: ['1', '2', '3', '4'] })
  t.throws(() => cluster.start('5', { ...beginning(['5']), snapshot: { ...beginning(['5']).snapshot, index: 0 } }), {
    instanceOf: RangeError,
  })
})

test('a change of members is dropped until the last one is applied', (t) => {
  const cluster = new Cluster(TRIO)
  const leader = cluster.elect('1')
  const removed = (id: string) => ({ steps: [{ to: 'removed', id }], transition: 'auto' }) as const

  t.true('accepted' in leader.proposeChange(removed('3')))
  t.deepEqual(leader.proposeChange(removed('2')), { dropped: 'changing' })
  cluster.settle()
  t.true('accepted' in leader.proposeChange(removed('2')))
})

test('a read is confirmed by a round of heartbeats that began after it (Ongaro 2014, 6.4)', (t) => {
  const cluster = new Cluster(TRIO)
  const leader = cluster.elect('1')
  leader.advance(20)
  const early = leader.ready(20)!.now.filter((message) => message.kind === 'heartbeat')
  leader.read(7, 20)

  const answer = ({ to, term, round }: (typeof early)[number]): RaftMessage => ({
    kind: 'heartbeat-reply',
    from: to,
    to: '1',
    term,
    round,
  })
  for (const heartbeat of early) leader.step(answer(heartbeat), 20)
  const next = leader.ready(20)!
  t.deepEqual(next.reads, [])
  for (const message of next.now) if (message.kind === 'heartbeat') leader.step(answer(message), 20)

  t.like(leader.ready(20)!.reads, [{ tag: 7, index: 2 }])
})

test('a leader that is the only voter answers reads without a confirmation', (t) => {
  const cluster = new Cluster(['1'])
  const leader = cluster.elect('1')
  cluster.cutOff.add('2')
  leader.proposeChange({ steps: [{ id: '2', to: 'learner' }], transition: 'manual' })
  cluster.settle()

  leader.read(7, cluster.nowMs)
  cluster.settle()

  t.deepEqual(leader.configuration.outgoing, ['1'])
  t.like(cluster.reads, [{ tag: 7 }])
})

test('a read that waits for a member is answered when that member is removed', (t) => {
  const cluster = new Cluster(['1', '2'])
  const leader = cluster.elect('1')
  cluster.cutOff.add('2')
  leader.proposeChange({ steps: [{ id: '2', to: 'removed' }], transition: 'auto' })
  leader.read(7, cluster.nowMs)
  cluster.settle()
  t.deepEqual(cluster.reads, [])

  const { term, log } = leader
  leader.step({ kind: 'append-reply', from: '2', to: '1', term, index: log.lastIndex, hint: null }, cluster.nowMs)
  cluster.settle()

  t.deepEqual(leader.configuration.voters, ['1'])
  t.like(cluster.reads, [{ tag: 7 }])
})

test('reads that a deposed leader has not answered come back as lost', (t) => {
  const cluster = new Cluster(TRIO)
  const leader = cluster.elect('1')
  leader.read(1, 0)

  leader.step({ kind: 'append-reply', from: '2', to: '1', term: 9, index: 0, hint: null }, 0)
  leader.read(2, 0)

  t.deepEqual(leader.ready(0)!.lostReads, [1, 2])
})

test('a completed write counts only in its own term, as its entries may have been replaced later', (t) => {
  const cluster = new Cluster(TRIO, { pipelinesWrites: true })
  const core = cluster.core('2')
  const write = (term: number, entryTerm: number) => {
    const entries = [{ term: entryTerm, index: 2, data: DATA, change: null }]
    core.step({ kind: 'append', from: '1', to: '2', term, previous: { term: 1, index: 1 }, entries, commit: 1 }, 0)
    return core.ready(0)!.persist!.token
  }
  const first = write(2, 2)
  write(3, 3)
  const last = write(4, 2)

  core.persisted(first)
  t.is(core.log.persisted, 1)
  core.persisted(last)
  t.is(core.log.persisted, 2)
})

test('a member begins no election while a committed change of members is not applied', (t) => {
  const cluster = new Cluster(TRIO)
  const change = { steps: [{ to: 'voter', id: '4' }], transition: 'auto' } as const
  const { snapshot } = beginning(TRIO)
  const entries = [{ term: 2, index: 2, data: new Uint8Array(0), change }]
  cluster.start('1', { hard: { term: 2, vote: null, commit: 2 }, snapshot, entries })

  cluster.core('1').campaign(0)
  t.is(cluster.core('1').role, 'follower')
  cluster.settle()
  cluster.core('1').campaign(0)
  t.is(cluster.core('1').role, 'candidate')
})

test('a candidate learns from a refusal what is committed, and so which voters were removed', (t) => {
  const cluster = new Cluster(['1', '2'])
  const leader = cluster.elect('2')
  leader.proposeChange({ steps: [{ to: 'removed', id: '2' }], transition: 'auto' })
  for (const message of leader.ready(0)!.now) cluster.core('1').step(message, 0)
  const heir = cluster.core('1')
  const { committed } = heir.log
  const { last } = heir.log
  heir.campaign(0)

  const refusal = { kind: 'vote-reply', from: '2', to: '1', term: heir.term, isPre: false, isGranted: false } as const
  heir.step({ ...refusal, last, committed: last }, 0)
  cluster.settle()

  t.true(heir.log.committed > committed)
  t.deepEqual(heir.configuration.voters, ['1'])
  t.is(cluster.elect('1').role, 'leader')
})

test('a candidate that is removed during the election does not lead', (t) => {
  const cluster = new Cluster(TRIO)
  const core = cluster.core('1')
  const change = { steps: [{ to: 'removed', id: '1' }], transition: 'auto' } as const
  core.campaign(0)
  core.reconfigured({ term: 1, index: 2, data: DATA, change }, 0)
  const { last } = core.log
  const vote = { kind: 'vote-reply', to: '1', term: 1, isPre: false, last, committed: last, isGranted: true } as const

  for (const from of TRIO) core.step({ ...vote, from }, 0)

  t.is(core.role, 'follower')
})

// Members that crash, pause, and forget what was not synced; messages that are lost, overtaken and doubled; members that come
// and go, snapshots and transfers. After each step: one leader for a term, equal logs behind equal entries, leaders with all that
// is committed, one entry for one place, no commit taken back (Ongaro & Ousterhout 2014, figure 3), and reads that miss nothing.

for (const reads of ['index', 'lease'] as const) {
  slowTest(`a group keeps the laws of Raft through any faults, and reads by ${reads} are linearizable`, (t) => {
    let done = 0
    for (let seed = 1; seed <= times(30, 1_500); seed++) {
      const walk = new Walk(seed, { reads })
      t.notThrows(() => {
        walk.steps(3_000)
        walk.settle()
      }, `seed ${seed}`)
      done += Math.min(walk.done.committed, walk.done.answered)
    }
    t.true(done > 100, 'nothing was done')
  })
}

function leased(preVote = false): Cluster {
  const cluster = new Cluster(['1', '2', '3'], { reads: 'lease', preVote })
  // A restarted member may be bound by a lease that it does not remember.
  cluster.pass(ELECTION_MS)
  cluster.pass(ELECTION_MS)
  cluster.elect('1')
  cluster.pass(20)
  return cluster
}

test('a leader with a lease answers reads at once, until nine tenths of the shortest election time after its last heartbeat', (t) => {
  const cluster = leased()
  const leader = cluster.core('1')
  const sentMs = cluster.nowMs
  cluster.cutOff.add('1')
  const answersAt = (nowMs: number): boolean => {
    const isNow = leader.leadership!.answersNow(nowMs)
    leader.read(1, nowMs)
    return leader.ready(nowMs)?.reads.length === 1 && isNow
  }

  t.true(answersAt(sentMs + 0.89 * ELECTION_MS - 20))
  t.false(answersAt(sentMs + 0.9 * ELECTION_MS))
})

test('a voter that has restarted votes for no candidate before a lease that it may have promised has ended', (t) => {
  const cluster = leased()
  cluster.cutOff.add('1')
  const { term, log, snapshot } = cluster.core('2')
  const entries = log.from(log.firstIndex, 1_000)!
  for (const id of ['2', '3'])
    cluster.start(id, { hard: { term, vote: '1', commit: log.committed }, snapshot, entries })

  cluster.elect('2')
  t.is(cluster.core('2').role, 'candidate')
  cluster.pass(3 * ELECTION_MS)
  t.true([cluster.core('2').role, cluster.core('3').role].includes('leader'))
})

test('a later term does not free a voter from a lease', (t) => {
  const cluster = leased()
  const { term } = cluster.core('2')
  cluster
    .core('2')
    .step({ kind: 'append-reply', from: '3', to: '2', term: term + 5, index: 0, hint: null }, cluster.nowMs)
  const { last } = cluster.core('2').log
  const request = { kind: 'vote', from: '3', to: '2', term: term + 5, isPre: false, last, isTransfer: false } as const

  cluster.core('2').ready(cluster.nowMs)
  cluster.core('2').step(request, cluster.nowMs)
  t.is(cluster.core('2').ready(cluster.nowMs), null)
  cluster.core('2').step(request, cluster.nowMs + ELECTION_MS)
  t.like(cluster.core('2').ready(cluster.nowMs + ELECTION_MS)!.afterPersist[0], { isGranted: true })
})

test('a leader that has started a transfer answers no more reads by its lease', (t) => {
  const cluster = leased()
  const leader = cluster.core('1')
  leader.transfer('2', cluster.nowMs)
  const [call] = leader.ready(cluster.nowMs)!.now
  t.is(call!.kind, 'timeout-now')

  t.false(leader.leadership!.answersNow(cluster.nowMs))
  leader.read(1, cluster.nowMs)
  t.deepEqual(leader.ready(cluster.nowMs)?.reads ?? [], [])
  cluster.cutOff.add('1')
  cluster.core('2').step(call!, cluster.nowMs)
  cluster.settle()
  cluster.core('2').propose(DATA)
  cluster.settle()

  t.is(cluster.core('2').role, 'leader')
  leader.read(2, cluster.nowMs)
  t.deepEqual(leader.ready(cluster.nowMs)?.reads ?? [], [])
})

test('a voter that is bound by a lease does not vote for itself either', (t) => {
  const cluster = leased(true)
  cluster.cutOff.add('3')
  cluster.pass(1.5 * ELECTION_MS)
  cluster.cutOff.clear()
  cluster.cutOff.add('1')

  cluster.elect('2')
  t.is(cluster.core('2').role, 'pre-candidate')

  cluster.pass(ELECTION_MS)
  cluster.elect('2')
  t.is(cluster.core('2').role, 'leader')
})

// Configurations

const IDS = ['1', '2', '3', '4', '5']
const step: fc.Arbitrary<MemberChange> = fc.record({
  to: fc.constantFrom('voter', 'learner', 'removed'),
  id: fc.constantFrom(...IDS),
})
const change: fc.Arbitrary<ConfigurationChange> = fc.record({
  steps: fc.array(step, { maxLength: 4 }),
  transition: fc.constantFrom('auto', 'joint', 'manual'),
})
const begin = fc.subarray(IDS, { minLength: 1 }).map((voters): Configuration => ({ ...NOBODY, voters }))

/** All configurations that a group goes through. */
function pathOf(first: Configuration, changes: readonly ConfigurationChange[]): readonly Configuration[] {
  const path = [first]
  for (const one of changes) {
    const next = changedBy(path.at(-1)!, one)
    if (typeof next !== 'string') path.push(next)
  }
  return path
}

function decides(configuration: Configuration, ids: readonly string[]): boolean {
  return voteResult(configuration, (id) => ids.includes(id)) === 'won'
}

test('any two majorities before and after a change have a member in common (Ongaro 2014, 4.1 and 4.3)', async (t) => {
  const groups = IDS.reduce<string[][]>((sets, id) => sets.concat(sets.map((set) => [...set, id])), [[]])
  await fc.assert(
    fc.property(begin, fc.array(change, { maxLength: 8 }), (first, changes) => {
      const path = pathOf(first, changes)
      return path.every((next, i) => {
        const old = path[i - 1] ?? next
        return groups.every((group) => {
          const rest = IDS.filter((id) => !group.includes(id))
          return !(decides(old, group) && decides(next, rest))
        })
      })
    }),
  )
  t.pass()
})

test('a configuration always has a voter, and no member has two roles', async (t) => {
  await fc.assert(
    fc.property(begin, fc.array(change, { maxLength: 8 }), (first, changes) =>
      pathOf(first, changes).every((configuration) => {
        const { voters, learners, nextLearners } = configuration
        const parts = [...voters, ...learners, ...nextLearners]
        const isOnce = new Set(parts).size === parts.length && !learners.some((id) => isVoter(configuration, id))
        return voters.length > 0 && isOnce && parts.every((id) => membersOf(configuration).includes(id))
      }),
    ),
  )
  t.pass()
})

test('a voter that becomes a learner keeps its vote until the joint configuration ends', (t) => {
  const steps: MemberChange[] = [
    { to: 'learner', id: '1' },
    { to: 'voter', id: '4' },
  ]
  const joint = changedBy({ ...NOBODY, voters: ['1', '2', '3'] }, { steps, transition: 'auto' }) as Configuration

  t.deepEqual(joint, {
    voters: ['2', '3', '4'],
    outgoing: ['1', '2', '3'],
    learners: [],
    nextLearners: ['1'],
    leavesItself: true,
  })
  t.deepEqual(changedBy(joint, LEAVE_JOINT), { ...NOBODY, voters: ['2', '3', '4'], learners: ['1'] })
  t.is(changedBy(joint, { steps, transition: 'auto' }), 'joint')
})

const SEVEN = ['1', '2', '3', '4', '5', '6', '7']
const voters = fc.subarray(SEVEN, { minLength: 1 })
const anyConfiguration = fc.record({ voters, outgoing: fc.subarray(SEVEN) }).map((sets) => ({ ...NOBODY, ...sets }))

function isMajority(set: readonly string[], agrees: (id: string) => boolean): boolean {
  return set.length === 0 || set.filter(agrees).length * 2 > set.length
}

test('committedBy returns the last entry that a majority of each set has', async (t) => {
  const matches = fc.array(fc.nat(9), { minLength: SEVEN.length, maxLength: SEVEN.length })
  await fc.assert(
    fc.property(anyConfiguration, matches, (sets, match) => {
      const matchOf = (id: string): number => match[SEVEN.indexOf(id)]!
      let last = 0
      const has = (id: string): boolean => matchOf(id) > last
      while (isMajority(sets.voters, has) && isMajority(sets.outgoing, has)) last++
      return committedBy(sets, matchOf) === last
    }),
  )
  t.pass()
})

test('an election is won or lost as soon as no missing answer can change the result', async (t) => {
  const votes = fc.array(fc.constantFrom(true, false, undefined), { minLength: SEVEN.length, maxLength: SEVEN.length })
  await fc.assert(
    fc.property(anyConfiguration, votes, (sets, vote) => {
      const ends = (missing: boolean): boolean => {
        const agrees = (id: string): boolean => vote[SEVEN.indexOf(id)] ?? missing
        return isMajority(sets.voters, agrees) && isMajority(sets.outgoing, agrees)
      }
      const expected = ends(false) ? 'won' : ends(true) ? 'pending' : 'lost'
      return voteResult(sets, (id) => vote[SEVEN.indexOf(id)]) === expected
    }),
  )
  t.pass()
})
