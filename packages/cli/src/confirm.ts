import { createInterface } from 'node:readline'
import type { Terminal } from './terminal.ts'

/** Asks on standard error, and reads one line. The end of the input counts as no. */
export async function confirms(question: string, terminal: Terminal): Promise<boolean> {
  terminal.err(`${question} [yes/no]`)
  const lines = createInterface({ input: terminal.input ?? process.stdin })
  try {
    const { value = '' } = await lines[Symbol.asyncIterator]().next()
    return /^y(es)?$/i.test(value.trim())
  } finally {
    lines.close()
  }
}
