/** `npm run ranges -- [FAMILY...] [options]` */
import { fileURLToPath } from 'node:url'
import { main } from './command.ts'

process.exitCode = await main(process.argv.slice(2), fileURLToPath(new URL('scores.json', import.meta.url)), {
  out: (text) => void process.stdout.write(`${text}\n`),
  err: (text) => void process.stderr.write(text),
})
