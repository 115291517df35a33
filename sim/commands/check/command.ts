import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { HistoryError } from '@troupe/testkit/internal'
import {
  CHECKERS,
  checkHistory,
  describe,
  type HistoryOptions,
  MODELS,
} from '../../../packages/cli/src/histories/check-history.ts'
import { FORMATS } from '../../../packages/cli/src/histories/history-file.ts'
import { BROKEN, UsageError } from '../../../packages/cli/src/simulation/printer.ts'
import { escaped } from '../../../packages/cli/src/terminal.ts'
import { TextFileError } from '../../../packages/cli/src/text-file.ts'

/** The console, or a replacement in tests. */
export type Out = Pick<Console, 'log' | 'error'>

/** Exit statuses. An unreadable file counts as wrong usage. */
const STATUS = { ok: 0, illegal: 1, unknown: 2, usage: 3 } as const

const USAGE = `usage: npm run check -- FILE --model NAME | --checker NAME

  --model NAME        linearizable as: ${Object.keys(MODELS).join(', ')}
  --checker NAME      or: ${Object.keys(CHECKERS).join(', ')}
  --format NAME       ${FORMATS.join(', ')}; detected by default
  --independent       values are [key, value], as in Jepsen's tests of many keys
  --max-steps=N       steps of the search before the verdict is unknown

Prints ok, illegal with the conflict, or unknown; the exit status is 0, 1 or 2, and 3 for wrong usage.`

/** Runs `npm run check -- ARGS`. The path of the file is relative to `from`. @returns the exit status */
export function check(args: readonly string[], out: Out, from: string): number {
  try {
    const { file, options } = read(args)
    const checked = checkHistory(resolve(from, file), options)
    out.log(escaped(describe(checked)))
    return STATUS[checked.result.verdict]
  } catch (error) {
    if (error instanceof UsageError) out.error(`${error.message}\n\n${USAGE}`)
    else if (error instanceof HistoryError || error instanceof TextFileError || isSystemError(error))
      out.error(escaped(error.message))
    else {
      // Not rethrown: Node would exit with 1, which is a verdict here.
      out.error(Error.isError(error) ? (error.stack ?? error.message) : error)
      return BROKEN
    }
    return STATUS.usage
  }
}

function read(args: readonly string[]): { readonly file: string; readonly options: HistoryOptions } {
  const { values, positionals } = parsed(args)
  const [file, ...more] = positionals
  if (file === undefined || more.length > 0) throw new UsageError('name one file to check')
  return { file, options: { ...values, maxSteps: values['max-steps'] } }
}

function parsed(args: readonly string[]) {
  const text = { type: 'string' } as const
  try {
    return parseArgs({
      args: [...args],
      allowPositionals: true,
      options: { model: text, checker: text, format: text, 'max-steps': text, independent: { type: 'boolean' } },
    })
  } catch (error) {
    throw new UsageError((error as Error).message)
  }
}

function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return Error.isError(error) && 'syscall' in error
}
