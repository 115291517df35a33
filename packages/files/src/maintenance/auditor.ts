import { type Actor, type ActorSystem, actor, type Deferred, type Protocol, protocol } from '@troupe/core'
import { BlockStore } from '../blocks/block-store.ts'
import { LivingStores } from '../blocks/living-stores.ts'
import type { TaskHealth } from '../model/background.ts'
import type { Audit, Audits } from './audits.ts'
import type { NamedFile } from './replica-count.ts'

export type { AffectedFiles, Audit } from './audits.ts'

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
  changed: () => void
  /** A file was stored without all its replicas. */
  shortWrite: (file: NamedFile) => void
  check: () => void
  checked: (audit: Audit) => void
  failed: (error: Error) => void
}

export const Auditor: Protocol<Auditor> = protocol<Auditor>('file-system.auditor')

export interface AuditorOptions {
  readonly node: string
  readonly system: ActorSystem
  readonly audits: Audits
  readonly health: TaskHealth
  readonly periodMs: number
  readonly settleMs: number
}

/** Finds lost and endangered files. Each storage node has one, and only that of the first node works. */
export function auditor(options: AuditorOptions): Actor<Auditor> {
  return actor(Auditor, (ctx) => {
    ctx.register(Auditor)
    ctx.subscribe(BlockStore, 'changed')
    ctx.every(options.periodMs, 'check')
    const { audits, health } = options
    let latest = NO_FINDINGS
    /** The requests that the running audit answers; null between audits. */
    let served: readonly Deferred<Audit>[] | null = null
    let waiting: Deferred<Audit>[] = []
    let isNextForced = false
    let isCheckDue = false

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
      changed: () => {
        if (!isCheckDue) ctx.after(options.settleMs, 'check')
        isCheckDue = true
      },
      shortWrite: (file) => audits.addShortWrite(file),
      check: () => {
        const followsChange = isCheckDue
        isCheckDue = false
        if (LivingStores.of(options.system).first !== options.node) {
          latest = NO_FINDINGS
          audits.forget()
          health.succeeded()
        } else if (served === null && ctx.clock.now() >= audits.restsUntilMs) start()
        else if (followsChange) ctx.self.tell('changed')
      },
      checked: (audit) => {
        latest = audit
        health.succeeded()
        finish((reply) => reply.resolve(audit))
      },
      failed: (error) => {
        health.failed(error)
        finish((reply) => reply.reject(error))
      },
    }
  })
}
