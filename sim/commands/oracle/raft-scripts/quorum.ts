import {
  committedBy,
  NOBODY,
  voteResult,
} from '../../../../packages/strategies/src/consensus/raft/core/configuration.ts'
import { type Block, unknownCommand } from './script.ts'

const RESULTS = { won: 'VoteWon', lost: 'VoteLost', pending: 'VotePending' }

/** Runs the commands `committed` and `vote`, for one set of voters or a joint one. */
export function quorumCommand(block: Block): string {
  const { command, options } = block
  const [voters, outgoing] = ['cfg', 'cfgj'].map((name) => (options.get(name) ?? []).filter((id) => /^\d+$/.test(id)))
  const configuration = { ...NOBODY, voters: voters!, outgoing: outgoing! }
  const ids = [...new Set([...voters!, ...outgoing!])]
  const given = options.get(command === 'vote' ? 'votes' : 'idx') ?? []
  const known = new Map(ids.map((id, i) => [id, given[i]!]).filter(([, what]) => what !== '_') as [string, string][])
  if (command === 'vote') {
    const voteOf = (id: string): boolean | undefined => (known.has(id) ? known.get(id) === 'y' : undefined)
    return RESULTS[voteResult(configuration, voteOf)]
  }
  if (command !== 'committed') return unknownCommand(block)
  const indexOf = (id: string): number => Number(known.get(id) ?? 0)
  const index = committedBy(configuration, indexOf)
  return table(ids, known, indexOf) + (index === Infinity ? '∞' : String(index))
}

/** Draws a bar for each voter. Its length is the number of voters behind it. */
function table(ids: readonly string[], known: ReadonlyMap<string, string>, indexOf: (id: string) => number): string {
  if (ids.length === 0) return '<empty majority quorum>'
  const rows = ids
    .toSorted((a, b) => Number(a) - Number(b))
    .map((id) => {
      const behind = ids.filter((other) => indexOf(other) < indexOf(id)).length
      const bar = known.has(id) ? `${'x'.repeat(behind)}>` : '?'
      return `${bar.padEnd(ids.length + 1)} ${String(indexOf(id)).padStart(5)}    (id=${id})\n`
    })
  return `${' '.repeat(ids.length + 4)}idx\n${rows.join('')}`
}
