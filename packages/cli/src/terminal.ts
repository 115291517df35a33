import type { Readable, Writable } from 'node:stream'

/** Where a command writes, and what it knows of its surroundings. */
export interface Terminal {
  out(text: string): void
  err(text: string): void
  /** Writes to standard error without ending the line, where people read that. */
  readonly progress?: (text: string) => void
  /** For backups and answers. Default: standard input. */
  readonly input?: Readable
  /** For backups and exports, which wait for a slow reader. Default: standard output. */
  readonly output?: Writable
  /** Whether people read it. Programs get neither colours nor a picture that is drawn anew. */
  readonly isTerminal: boolean
  readonly env: Readonly<Record<string, string | undefined>>
  readonly folder: string
}

/** Exit statuses of the command. */
export const DONE = 0
export const FAILED = 1
export const CALLED_WRONGLY = 2
export const UNREACHABLE = 3

/** Ends a command with a message instead of a stack. */
export class CommandError extends Error {
  readonly status: number

  constructor(message: string, status: number = FAILED) {
    super(message)
    this.status = status
  }
}

/** Aligns columns. The first row is the heading. */
export function table(rows: readonly (readonly string[])[]): string {
  const widths = rows[0]!.map((_, column) => Math.max(...rows.map((row) => row[column]!.length)))
  return rows
    .map((row) =>
      row
        .map((cell, column) => cell.padEnd(widths[column]!))
        .join('  ')
        .trimEnd(),
    )
    .join('\n')
}

const COLOURS = { good: 32, warn: 33, bad: 31, dim: 90 } as const

/** Colours a text for people, unless they have set `NO_COLOR`. */
export function coloured(terminal: Terminal, colour: keyof typeof COLOURS, text: string): string {
  // https://no-color.org: any value but an empty one.
  if (!terminal.isTerminal || terminal.env.NO_COLOR) return text
  return `\u001B[${COLOURS[colour]}m${text}\u001B[39m`
}

/** Text of other nodes, which must not control this terminal. */
export function plain(text: string): string {
  return text.replace(/\p{Cc}/gu, ' ')
}
