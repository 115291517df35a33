import type { Readable, Writable } from 'node:stream'

/** The streams and the environment of a command. */
export interface Terminal {
  out(text: string): void
  err(text: string): void
  /** Writes to standard error without ending the line. Given only if that is a TTY. */
  readonly progress?: (text: string) => void
  /** For backups and confirmations. Default: standard input. */
  readonly input?: Readable
  /** For backups and exports, which wait for a slow reader. Default: standard output. */
  readonly output?: Writable
  /** Aborts when the reader of `out` has gone. That ends `watch`. */
  readonly closed?: AbortSignal
  /** Whether `out` is a TTY. Otherwise the output has no colours and is not redrawn. */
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

/** Colours a string on a TTY, unless `NO_COLOR` is set. */
export function coloured(terminal: Terminal, colour: keyof typeof COLOURS, text: string): string {
  // https://no-color.org: any value but an empty one.
  if (!terminal.isTerminal || terminal.env.NO_COLOR) return text
  return `\u001B[${COLOURS[colour]}m${text}\u001B[39m`
}

/** Characters that control a terminal, break a line or reorder the text around them. */
const CONTROLS = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu

/** Makes a name or message from another node safe for one line of a table: control characters become spaces. */
export function plain(text: string): string {
  return text.replace(CONTROLS, ' ')
}

/** Writes control characters other than line feeds and tabs as `\uXXXX`. JSON keeps its value. */
export function escaped(text: string): string {
  return text.replace(CONTROLS, (control) =>
    control === '\n' || control === '\t' ? control : `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** The same terminal, with everything for `out` and `err` {@link escaped}. */
export function escaping(terminal: Terminal): Terminal {
  return { ...terminal, out: (text) => terminal.out(escaped(text)), err: (text) => terminal.err(escaped(text)) }
}
