import {
  type Configuration,
  type ConfigurationChange,
  isVoter,
  NOBODY,
} from '../../../../packages/strategies/src/consensus/raft/core/configuration.ts'
import { parseSteps } from './changes.ts'
import { OLD_FORM, progressText, ROLES } from './format.ts'
import { type Mail, mailOf } from './mail.ts'
import { ELECTION_TICKS, Member, type MemberOptions } from './member.ts'
import { type Block, unknownCommand } from './script.ts'

const DROPPED = 'raft proposal dropped'

/** Members in one process, driven by the commands of a script. */
export class Group {
  readonly #members: Member[] = []
  #mail: Mail[] = []
  #isSilent = false
  #mayChangeAlways = false

  run(block: Block): string {
    const { command, words, options } = block
    const wasSilent = this.#isSilent
    const level = command === 'log-level' ? words[0] : options.get('log-level')?.[0]
    if (level !== undefined) this.#isSilent = level === 'none'
    const text = this.#run(block)
    const isHidden = this.#isSilent && text !== DROPPED
    if (command !== 'log-level') this.#isSilent = wasSilent
    return isHidden || text === '' ? 'ok' : text
  }

  #run(block: Block): string {
    const { command, words, options, input } = block
    const [first, second] = words
    const ids = words.length === 0 ? this.#members.map(({ core }) => core.id) : words
    switch (command) {
      case 'log-level':
        return ''
      case 'add-nodes':
        return this.#add(Number(first), options)
      case 'stabilize':
        return this.#stabilize(ids)
      case 'process-ready':
        return this.#each(ids, 'handling Ready', (id) => this.#process(id) ?? '<empty Ready>')
      case 'process-append-thread':
        return this.#each(
          ids,
          'processing append thread',
          (id) => this.#work(id, 'append') ?? 'no append work to perform',
        )
      case 'process-apply-thread':
        return this.#each(ids, 'processing apply thread', (id) => this.#work(id, 'apply') ?? 'no apply work to perform')
      case 'deliver-msgs':
        return this.#deliverTo(words, options) || 'no messages'
      case 'raft-state':
        return this.#members.map(stateText).join('\n')
    }
    const member = this.#members[Number(first ?? options.get('from')?.[0]) - 1]
    if (member === undefined) return unknownCommand(block)
    const { core, nowMs } = member
    switch (command) {
      case 'campaign':
        core.campaign(nowMs)
        return ''
      case 'forget-leader':
        core.forgetLeader()
        return ''
      case 'transfer-leadership':
        core.transfer(options.get('to')![0]!, nowMs)
        return ''
      case 'report-unreachable':
        core.unreachable(second!)
        return ''
      case 'compact':
        member.compact(Number(second))
        return member.logText()
      case 'send-snapshot':
        return this.#sendSnapshot(member, second!)
      case 'tick-heartbeat':
        member.tick()
        return ''
      case 'tick-election':
        for (let i = 0; i < ELECTION_TICKS; i++) member.tick()
        return ''
      case 'set-randomized-election-timeout':
        member.waitFor(Number(options.get('timeout')![0]))
        return ''
      case 'propose':
        return this.#propose(member, new TextEncoder().encode(second))
      case 'propose-conf-change':
        return this.#proposeChange(member, changeOf(options, input))
      case 'raft-log':
        return member.logText()
      case 'status':
        return statusText(member)
      default:
        return unknownCommand(block)
    }
  }

  #add(count: number, options: Block['options']): string {
    const isSet = (name: string): boolean => options.get(name)?.[0] === 'true'
    const numberOf = (name: string): number => Number(options.get(name)?.[0] ?? Infinity)
    const [voters, learners] = ['voters', 'learners'].map((name) => options.get(name) ?? [])
    const configuration: Configuration = { ...NOBODY, voters: voters!, learners: learners! }
    const raft: MemberOptions = {
      preVote: isSet('prevote'),
      checkQuorum: isSet('checkquorum'),
      reads: options.get('read-only')?.[0] === 'lease-based' ? 'lease' : 'index',
      stepsDownWhenRemoved: isSet('step-down-on-removal'),
      maxInflightMessages: numberOf('inflight'),
      maxApplyingBytes: numberOf('max-committed-size-per-ready'),
      pipelinesWrites: isSet('async-storage-writes'),
    }
    this.#mayChangeAlways ||= isSet('disable-conf-change-validation')
    for (let i = 0; i < count; i++) {
      const id = String(this.#members.length + 1)
      this.#members.push(new Member(id, raft, configuration, Number(options.get('index')?.[0] ?? 0)))
    }
    return ''
  }

  #member(id: string): Member {
    return this.#members[Number(id) - 1]!
  }

  /** Adds a heading for each member, if there are several. */
  #each(ids: readonly string[], what: string, run: (id: string) => string): string {
    if (ids.length === 1) return run(ids[0]!)
    return ids.map((id) => headed(id, what, run(id))).join('\n')
  }

  /** Processes all `Ready`, then all messages, then the work of storage threads, until nothing changes. */
  #stabilize(ids: readonly string[]): string {
    const out: string[] = []
    for (let moved = -1; moved < out.length;) {
      moved = out.length
      const round = (what: string, run: (id: string) => string | null): void => {
        for (const id of ids) {
          const text = run(id)
          if (text !== null) out.push(headed(id, what, text))
        }
      }
      round('handling Ready', (id) => this.#process(id))
      round('receiving messages', (id) => this.#deliver(id, false, null) || null)
      round('processing append thread', (id) => this.#workAll(id, 'append'))
      round('processing apply thread', (id) => this.#workAll(id, 'apply'))
    }
    return out.join('\n')
  }

  #process(id: string): string | null {
    const done = this.#member(id).process()
    if (done !== null) this.#mail.push(...done.mail)
    return done?.text ?? null
  }

  #work(id: string, thread: 'append' | 'apply'): string | null {
    const done = this.#member(id).work?.runOne(thread) ?? null
    if (done !== null) this.#mail.push(...done.mail)
    return done?.text ?? null
  }

  #workAll(id: string, thread: 'append' | 'apply'): string | null {
    const texts: string[] = []
    for (let text = this.#work(id, thread); text !== null; text = this.#work(id, thread)) texts.push(text)
    return texts.length === 0 ? null : texts.join('\n')
  }

  #deliverTo(ids: readonly string[], options: Block['options']): string {
    const type = options.get('type')?.[0] ?? null
    const dropped = options.get('drop') ?? []
    const texts = [
      ...ids.map((id) => this.#deliver(id, false, type)),
      ...dropped.map((id) => this.#deliver(id, true, type)),
    ]
    return texts.filter((text) => text !== '').join('\n')
  }

  #deliver(to: string, isDropped: boolean, type: string | null): string {
    const isMeant = (mail: Mail): boolean =>
      mail.to === to && !(isDropped && mail.isLocal) && (type === null || mail.text.includes(` ${type} `))
    const meant = this.#mail.filter(isMeant)
    this.#mail = this.#mail.filter((mail) => !isMeant(mail))
    const lines = meant.flatMap((mail) => {
      if (isDropped) return [`dropped: ${mail.text}`]
      const { core, nowMs } = this.#member(to)
      const refusal = mail.deliver(core, nowMs)
      return refusal === null ? [mail.text] : [mail.text, refusal]
    })
    return lines.join('\n')
  }

  #propose({ core }: Member, data: Uint8Array): string {
    if ('dropped' in core.propose(data)) return DROPPED
    // The scripts expect an append for each proposal; a real host combines those of one turn.
    core.sendProposed()
    return ''
  }

  #proposeChange(member: Member, change: ConfigurationChange): string {
    const { core } = member
    if (this.#mayChangeAlways) core.leadership!.append(new Uint8Array(0), change)
    const result = this.#mayChangeAlways ? null : core.proposeChange(change)
    // etcd replaces a refused change by an empty entry.
    if (result !== null && 'dropped' in result)
      return result.dropped === 'changing' || result.dropped === 'refused'
        ? this.#propose(member, new Uint8Array(0))
        : DROPPED
    core.sendProposed()
    return ''
  }

  #sendSnapshot({ core }: Member, to: string): string {
    const mail = mailOf({ kind: 'install', from: core.id, to, term: core.term, snapshot: core.snapshot })
    this.#mail.push(mail)
    return mail.text
  }
}

function changeOf(options: Block['options'], input: readonly string[]): ConfigurationChange {
  const transitions: Readonly<Record<string, ConfigurationChange['transition']>> = {
    implicit: 'joint',
    explicit: 'manual',
  }
  const transition = transitions[options.get('transition')?.[0] ?? ''] ?? 'auto'
  const change = { steps: parseSteps(input), transition }
  if (options.get('v1')?.[0] === 'true') OLD_FORM.add(change)
  return change
}

function headed(id: string, what: string, text: string): string {
  return `> ${id} ${what}\n${text.replace(/^/gm, '  ')}`
}

function stateText({ core }: Member): string {
  const part = isVoter(core.configuration, core.id) ? 'Voter' : 'Non-Voter'
  return `${core.id}: ${ROLES[core.role]} (${part}) Term:${core.term} Lead:${core.leader ?? 0}`
}

function statusText({ core }: Member): string {
  const rows = [...(core.leadership?.progress ?? [])]
  return rows.map(([id, progress]) => `${id}: ${progressText(progress, core.configuration, id)}`).join('\n')
}
