import { type Actor, type ActorSystem, actor, type Deferred, type Protocol, protocol } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { BlockStore } from '../blocks/block-store.ts'
import { LivingStores, stateOf } from '../blocks/living-stores.ts'
import { COPIES } from '../model/block.ts'
import { countUnknownBlocks } from '../names/deletions.ts'
import { createdMsOf, type NameRow } from '../names/rows.ts'
import { allFiles } from '../names/trees.ts'
import { countReplicas } from './replica-count.ts'

export interface AffectedFiles {
  readonly count: number
  /** The first 1,000. */
  readonly paths: readonly string[]
}

/** The result of comparing all files with the replicas of the running nodes. */
export interface Audit {
  /** The files with a block of which no running node has an intact replica. */
  readonly lost: AffectedFiles
  /** The other files with a block that lacks a replica. */
  readonly endangered: AffectedFiles
  /** The nodes whose blocks were stored under other names, as after the loss of the names. */
  readonly foreign: readonly string[]
  /** The number of blocks that the names do not know, as after a restore of older ones. They are kept for a week. */
  readonly unknownBlocks: number
}

export const NO_FINDINGS: Audit = {
  lost: { count: 0, paths: [] },
  endangered: { count: 0, paths: [] },
  foreign: [],
  unknownBlocks: 0,
}

export interface Auditor {
  /** Answers with an audit that has seen every loss that was noticed before the request. A forced one always reads the names. */
  audit: (isForced: boolean) => Audit
  /** The last audit, which may be outdated. */
  latest: () => Audit
  /** The last error, once all audits have failed for a minute. */
  failure: () => string | null
  changed: () => void
  /** A file was stored without all its replicas. */
  shortWrite: () => void
  check: () => void
  checked: (audit: Audit) => void
  failed: (error: Error) => void
}

export const Auditor: Protocol<Auditor> = protocol<Auditor>('file-system.auditor')

export interface AuditorOptions {
  readonly node: string
  readonly system: ActorSystem
  readonly names: Keyspace<NameRow>
  readonly minCopies: number
  readonly periodMs: number
  readonly settleMs: number
}

const MAX_PATHS = 1_000
/** A file that is moved during an audit can escape it. So an audit without findings is repeated soon, and then after this time, in ms. */
const VALID_MS = 600_000
/** Background audits take at most one part in so many of the time. */
const REST = 10
/** Audits fail for a shorter time whenever a node is lost, in ms. */
const FAILING_MS = 60_000

/** Finds lost and endangered files. Each storage node has one, and only that of the first node works. */
export function auditor(options: AuditorOptions): Actor<Auditor> {
  return actor(Auditor, (ctx) => {
    ctx.register(Auditor)
    ctx.subscribe(BlockStore, 'changed')
    ctx.every(options.periodMs, 'check')
    const audits = new Audits(options)
    let latest = NO_FINDINGS
    /** The requests that the running audit answers; null between audits. */
    let served: readonly Deferred<Audit>[] | null = null
    let waiting: Deferred<Audit>[] = []
    let isNextForced = false
    let isCheckDue = false
    let failing: { readonly sinceMs: number; readonly message: string } | null = null

    const start = (): void => {
      if (served !== null) return
      served = waiting
      waiting = []
      ctx.pipe(audits.current(isNextForced), 'checked', 'failed')
      isNextForced = false
    }
    const finish = (answer: (reply: Deferred<Audit>) => void): void => {
      for (const reply of served ?? []) answer(reply)
      served = null
      if (waiting.length > 0) start()
    }
    return {
      audit: (isForced) => {
        isNextForced ||= isForced
        const reply = ctx.reply<Audit>()
        waiting.push(reply)
        start()
        return reply
      },
      latest: () => latest,
      failure: () => (failing !== null && ctx.clock.now() - failing.sinceMs >= FAILING_MS ? failing.message : null),
      changed: () => {
        if (!isCheckDue) ctx.after(options.settleMs, 'check')
        isCheckDue = true
      },
      shortWrite: () => {
        audits.shortWrites++
      },
      check: () => {
        const followsChange = isCheckDue
        isCheckDue = false
        if (LivingStores.of(options.system).first !== options.node) {
          latest = NO_FINDINGS
          failing = null
        } else if (served === null && ctx.clock.now() >= audits.restsUntilMs) start()
        else if (followsChange) ctx.self.tell('changed')
      },
      checked: (audit) => {
        latest = audit
        failing = null
        finish((reply) => reply.resolve(audit))
      },
      failed: (error) => {
        failing = { sinceMs: failing?.sinceMs ?? ctx.clock.now(), message: error.message }
        ctx.log.debug('the audit of the files was cut short', error)
        finish((reply) => reply.reject(error))
      },
    }
  })
}

/** Reads all names only if a replica or a node was lost, or a new file lacks a replica. */
class Audits {
  restsUntilMs = 0
  shortWrites = 0
  readonly #options: AuditorOptions
  /** The last audit, with the state of the nodes for which it holds. */
  #last: { readonly audit: Audit; readonly state: string; readonly untilMs: number } | null = null

  constructor(options: AuditorOptions) {
    this.#options = options
  }

  async current(isForced: boolean): Promise<Audit> {
    const { system, names, minCopies } = this.#options
    const stores = LivingStores.of(system)
    const reports = await stores.reports()
    const createdMs = await createdMsOf(names)
    const foreign = reports
      .filter(({ namesCreatedMs }) => namesCreatedMs !== null && namesCreatedMs !== createdMs)
      .map(({ node }) => node)
    const unknownBlocks = await countUnknownBlocks(names)
    const losses = [createdMs, this.shortWrites, ...reports.map(({ run, losses }) => `${run} ${losses}`)].join()
    const startMs = system.clock.now()
    // Findings are also outdated by a new replica.
    const changes = `${losses} ${stateOf(reports)}`
    const last = this.#last
    if (!isForced && last !== null && startMs < last.untilMs && [losses, changes].includes(last.state))
      return { ...last.audit, foreign, unknownBlocks }

    const wanted = Math.max(minCopies, Math.min(COPIES, stores.size))
    const lost = { count: 0, paths: [] as string[] }
    const endangered = { count: 0, paths: [] as string[] }
    for await (const { path, replicas } of countReplicas(system, stores, allFiles(names))) {
      if (replicas >= wanted) continue
      const affected = replicas === 0 ? lost : endangered
      if (++affected.count <= MAX_PATHS) affected.paths.push(path)
    }
    const restMs = REST * (system.clock.now() - startMs)
    this.restsUntilMs = startMs + restMs
    const isClean = lost.count + endangered.count === 0
    const audit = { lost, endangered, foreign, unknownBlocks }
    const validMs = isClean && last?.state === losses ? Math.max(VALID_MS, REST * restMs) : restMs
    this.#last = { audit, state: isClean ? losses : changes, untilMs: startMs + validMs }
    return audit
  }
}
