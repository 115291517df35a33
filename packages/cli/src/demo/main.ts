// The program behind the example `file-system`: `main.ts demo [options]` or `main.ts serve [options]`.
import { run } from '../index.ts'
import { ProcessTerminal } from '../process-terminal.ts'
import { CALLED_WRONGLY } from '../terminal.ts'

const COMMANDS: ReadonlyMap<string, readonly string[]> = new Map([
  ['demo', ['demo']],
  ['serve', ['demo', 'serve']],
  ['help', ['demo', '--help']],
  ['--help', ['demo', '--help']],
])

const streams = new ProcessTerminal()
const [name = '', ...options] = process.argv.slice(2)
const command = COMMANDS.get(name)
if (command === undefined) streams.terminal.err('Pass demo, serve or --help.')
await streams.exit(command === undefined ? CALLED_WRONGLY : await run([...command, ...options], streams.terminal))
