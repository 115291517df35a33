import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Comparison } from './linearizability.ts'
import { Changes } from './raft-scripts/changes.ts'
import { Group } from './raft-scripts/group.ts'
import { quorumCommand } from './raft-scripts/quorum.ts'
import { type Block, parseScript } from './raft-scripts/script.ts'

type Run = (block: Block) => string

const FOLDERS: Readonly<Record<string, () => Run>> = {
  quorum: () => quorumCommand,
  confchange: () => {
    const changes = new Changes()
    return (block) => changes.run(block)
  },
  interaction: () => {
    const group = new Group()
    return (block) => group.run(block)
  },
}

/** Parts of the output that count at each level. Each level includes those below it. */
const LEVELS: readonly ((output: string, command: string) => string)[] = [
  // L1: states of members, and errors.
  (output, command) => (STATES.has(command) ? output : lines(output, (line) => /^\s*raft\b/.test(line))),
  // L2: also all writes, messages and applied entries. Other log lines differ between implementations.
  (output) => lines(output, (line) => !/^\s*(?:DEBUG|INFO|WARN|ERROR) /.test(line)) || 'ok',
]

const STATES: ReadonlySet<string> = new Set(['raft-log', 'raft-state', 'status'])

/**
 * Runs the test scripts of etcd's Raft: all files of `quorum/`, `confchange/` and `interaction/` in a folder. The
 * verdict on each is the level up to which all its blocks agree, L1 or L2, and the first block that does not.
 */
export function raftOracle(folder: string): Comparison {
  const verdicts = Object.entries(FOLDERS).flatMap(([name, begin]) => {
    const files = existsSync(join(folder, name)) ? readdirSync(join(folder, name)).sort() : []
    return files
      .filter((file) => file.endsWith('.txt'))
      .map((file) => verdictOn(`${name}/${file}`, parseScript(readFileSync(join(folder, name, file), 'utf8')), begin()))
  })
  return {
    compared: verdicts.length,
    agreed: verdicts.filter(({ text }) => text.startsWith('L2')).map(({ file, text }) => `${file}: ${text}`),
    differences: verdicts.filter(({ text }) => !text.startsWith('L2')).map(({ file, text }) => `${file}: ${text}`),
  }
}

function verdictOn(file: string, blocks: readonly Block[], run: Run): { readonly file: string; readonly text: string } {
  const found = blocks.map((block) => outputOf(block, run))
  const reached = LEVELS.findIndex((view) => blocks.some((block, i) => differs(block, found[i]!, view)))
  if (reached === -1) return { file, text: `L${LEVELS.length}, ${blocks.length} blocks` }
  const view = LEVELS[reached]!
  const at = blocks.findIndex((block, i) => differs(block, found[i]!, view))
  const { line, command, expected } = blocks[at]!
  const stated = normal(view(expected, command)).split('\n')
  const ours = normal(view(found[at]!, command)).split('\n')
  const first = stated.findIndex((text, i) => text !== ours[i])
  const i = first === -1 ? stated.length : first
  const where = `line ${line}, ${command}, line ${i + 1} of the output`
  return { file, text: `L${reached}; ${where}: stated ${quoted(stated[i])}, found ${quoted(ours[i])}` }
}

function outputOf(block: Block, run: Run): string {
  try {
    return run(block)
  } catch (error) {
    return `threw ${Error.isError(error) ? (error.stack ?? error.message) : String(error)}`
  }
}

function differs({ command, expected }: Block, found: string, view: (typeof LEVELS)[number]): boolean {
  return normal(view(expected, command)) !== normal(view(found, command))
}

function lines(text: string, counts: (line: string) => boolean): string {
  return text.split('\n').filter(counts).join('\n')
}

function normal(text: string): string {
  return text.replace(/[ \t]+$/gm, '').trimEnd()
}

function quoted(line: string | undefined): string {
  return line === undefined ? 'nothing' : `"${line.trim()}"`
}
