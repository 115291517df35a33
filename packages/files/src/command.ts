#!/usr/bin/env node
// The program `troupe` of the package of that name: the command, and the demonstration that `npm start` shows in a checkout.
import { main } from '@troupe/cli'
import { cli } from './cli.ts'
import { DEMO_OPTIONS, demo, statusOf } from './main.ts'

const USAGE = `usage: npx troupe demo [--in-process] [--generate-mib N] [--folder FOLDER]

Stores files in a cluster of five processes, kills one of them, and shows that nothing was lost.

${DEMO_OPTIONS}
  --help

Exit status: 0 success, 1 failure, 2 usage error, 128 and above interrupted by a signal
`

const demonstration = {
  name: 'demo',
  about: 'store files on five processes, kill one, and show that nothing was lost',
  run: (args: readonly string[]): Promise<number> =>
    statusOf(USAGE, process.stderr, async () => {
      if (!args.includes('--help')) return demo([...args], process.stdout)
      process.stdout.write(USAGE)
      return 0
    }),
}
const files = {
  name: 'files',
  about: 'run a node of the replicated file system, or store and fetch files',
  run: (args: readonly string[]): Promise<number> =>
    args[0] === 'serve' ? serve(args.slice(1)) : cli(args, process.stdout, process.stderr),
}
await main([demonstration, files])

/** The modules of a server would slow down the start of all other commands. */
async function serve(args: readonly string[]): Promise<number> {
  const { SERVE_USAGE, serveHost } = await import('./commands/serve-host.ts')
  if (!args.includes('--help')) return statusOf(SERVE_USAGE, process.stderr, () => serveHost(args, process.stdout))
  process.stdout.write(SERVE_USAGE)
  return 0
}
