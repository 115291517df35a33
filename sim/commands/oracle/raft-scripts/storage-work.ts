import type { RaftCore } from '../../../../packages/strategies/src/consensus/raft/core/raft-core.ts'
import type { Entry } from '../../../../packages/strategies/src/consensus/raft/core/raft-log.ts'
import type { PersistToken, Ready } from '../../../../packages/strategies/src/consensus/raft/core/ready.ts'
import { entriesText, snapshotText } from './format.ts'
import { type Mail, mailOf } from './mail.ts'

/** The member that the work belongs to. */
interface Owner {
  readonly core: RaftCore
  write(entries: readonly Entry[], snapshotIndex: number | null): void
  apply(entries: readonly Entry[]): void
}

interface Work {
  readonly text: string
  readonly replies: readonly Mail[]
  readonly run: () => void
}

/** Work for the two storage threads of a member. The script decides when they run. */
export class StorageWork {
  readonly #member: Owner
  readonly append: Work[] = []
  readonly apply: Work[] = []

  constructor(member: Owner) {
    this.#member = member
  }

  /** @returns the text of each piece of work */
  take(ready: Ready): readonly string[] {
    const taken: Work[] = []
    if (ready.persist !== null || ready.afterPersist.length > 0) {
      const work = this.#appendOf(ready)
      this.append.push(work)
      taken.push(work)
    }
    if (ready.committed.length > 0) {
      const work = this.#applyOf(ready.committed)
      this.apply.push(work)
      taken.push(work)
    }
    return taken.map(({ text, replies }) =>
      replies.length === 0 ? text : `${text} Responses:[\n${listed(replies)}\n]`,
    )
  }

  #appendOf({ persist, afterPersist }: Ready): Work {
    const { core } = this.#member
    const hard = persist?.hard ?? null
    const entries = persist?.entries ?? []
    const snapshot = persist?.snapshot ?? null
    const isWriting = core.log.persisted < core.log.lastIndex
    const replies = afterPersist.map(mailOf)
    if (isWriting || snapshot !== null) {
      const token = persist?.token ?? { term: core.term, last: core.log.last, snapshot: null }
      replies.push(this.#writtenMail(token, isWriting))
    }
    const state = hard === null ? '' : `${hard.commit === 0 ? '' : ` Commit:${hard.commit}`}`
    const vote = hard?.vote == null ? '' : ` Vote:${hard.vote}`
    const end = snapshot === null ? '' : `\n  Snapshot: ${snapshotText(snapshot)}`
    const what = `MsgStorageAppend Term:${hard?.term ?? 0} Log:0/0${state}${vote}${entriesText(entries)}${end}`
    const run = (): void => this.#member.write(entries, snapshot?.index ?? null)
    return { text: `${core.id}->AppendThread ${what}`, replies, run }
  }

  #writtenMail(token: PersistToken, hasEntries: boolean): Mail {
    const { id } = this.#member.core
    const log = hasEntries ? `${token.last.term}/${token.last.index}` : '0/0'
    const end = token.snapshot === null ? '' : `\n  Snapshot: ${snapshotText(token.snapshot)}`
    return {
      to: id,
      text: `AppendThread->${id} MsgStorageAppendResp Term:${token.term} Log:${log}${end}`,
      isLocal: true,
      deliver: (core) => {
        core.persisted(token)
        return null
      },
    }
  }

  #applyOf(entries: readonly Entry[]): Work {
    const { id } = this.#member.core
    const reply: Mail = {
      to: id,
      text: `ApplyThread->${id} MsgStorageApplyResp Term:0 Log:0/0${entriesText(entries)}`,
      isLocal: true,
      deliver: (core) => {
        core.applied(entries)
        return null
      },
    }
    const text = `${id}->ApplyThread MsgStorageApply Term:0 Log:0/0${entriesText(entries)}`
    return { text, replies: [reply], run: () => this.#member.apply(entries) }
  }

  /** Runs the oldest piece of work. */
  runOne(thread: 'append' | 'apply'): { readonly text: string; readonly mail: readonly Mail[] } | null {
    const work = this[thread].shift()
    if (work === undefined) return null
    work.run()
    const lines = ['Processing:', work.text, 'Responses:', ...work.replies.map(({ text }) => text)]
    return { text: lines.join('\n'), mail: work.replies }
  }
}

function listed(mail: readonly Mail[]): string {
  return mail.map(({ text }) => text.replace(/^/gm, '  ')).join('\n')
}
