import {
  type ChangeRefusal,
  type Configuration,
  enterJoint,
  isJoint,
  leaveJoint,
  type MemberChange,
  NOBODY,
  simple,
} from '../../../../packages/strategies/src/consensus/raft/core/configuration.ts'
import { ProgressTable } from '../../../../packages/strategies/src/consensus/raft/core/progress.ts'
import { configurationText, progressText } from './format.ts'
import { type Block, unknownCommand } from './script.ts'

const KINDS: Readonly<Record<string, MemberChange['to']>> = { v: 'voter', l: 'learner', r: 'removed' }

/** Reads `v1 l2 r3`. Skips steps without effect: `u4`, and any for member 0. */
export function parseSteps(lines: readonly string[]): readonly MemberChange[] {
  const words = lines.flatMap((line) => line.split(/\s+/)).filter((word) => /^[vlr][1-9]\d*$/.test(word))
  return words.map((word) => ({ to: KINDS[word[0]!]!, id: word.slice(1) }))
}

/** Applies changes to one configuration: `simple`, `enter-joint`, `leave-joint`. */
export class Changes {
  #configuration = NOBODY
  readonly #progress = new ProgressTable(1, 1)
  #commands = 0

  run(block: Block): string {
    const before = this.#configuration
    const next = this.#next(block, before)
    const lastIndex = this.#commands++
    if (next === null) return unknownCommand(block)
    if (typeof next === 'string') return refusalText(next, block.command, before)
    this.#configuration = next
    this.#progress.adopt(next, Math.max(lastIndex, 1))
    const rows = [...this.#progress.all].map(([id, progress]) => `${id}: ${progressText(progress, next, id)}\n`)
    return `${configurationText(next)}\n${rows.join('')}`
  }

  #next({ command, options, input }: Block, before: Configuration): Configuration | ChangeRefusal | null {
    const steps = parseSteps(input)
    if (command === 'simple') return simple(before, steps)
    if (command === 'enter-joint') return enterJoint(before, steps, options.get('autoleave')?.[0] === 'true')
    return command === 'leave-joint' ? leaveJoint(before) : null
  }
}

function refusalText(refusal: ChangeRefusal, command: string, before: Configuration): string {
  if (refusal === 'not-joint') return "can't leave a non-joint config"
  if (refusal === 'several-voters') return 'more than one voter changed without entering joint config'
  if (refusal === 'joint')
    return command === 'simple' ? "can't apply simple config change in joint config" : 'config is already joint'
  return command === 'enter-joint' && before.voters.length === 0 && !isJoint(before)
    ? "can't make a zero-voter config joint"
    : 'removed all voters'
}
