/** `npm run sim -- SCENARIO [options]`, `npm run sim -- replay repro.json`; without arguments, the list. */

import { BROKEN } from '../../../packages/cli/src/simulation/printer.ts'
import { main } from './command.ts'

// Nothing reads the output any more, so end.
process.stdout.on('error', () => process.exit(BROKEN))
process.exitCode = await main(process.argv.slice(2), {
  out: (text) => void process.stdout.write(`${text}\n`),
  err: (text) => void process.stderr.write(text),
  isTerminal: process.stderr.isTTY === true,
})
