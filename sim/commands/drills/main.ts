/** `npm run drill -- [PROGRAM...] [EVENT...] [options]` */
import { fileURLToPath } from 'node:url'
import { main } from './command.ts'

process.exitCode = await main(process.argv.slice(2), fileURLToPath(new URL('over-budget.json', import.meta.url)), {
  out: (text) => void process.stdout.write(`${text}\n`),
  err: (text) => void process.stderr.write(text),
  isTerminal: process.stderr.isTTY === true,
})
