#!/usr/bin/env node
// The program `troupe` of the package of that name: the command, and the demonstration that `npm start` shows in a checkout.
import { main } from '@troupe/cli'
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
await main([demonstration])
