import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { constants } from 'node:os'
import { nodeOptions } from '@troupe/test-tools/node-options'

/** Runs the file in a child process and ends as it ends: same exit status, and 128 + n after a signal. */
export function run(file, args) {
  if (!existsSync(file)) {
    console.error(`there is no file ${file}`)
    process.exit(2)
  }
  const closedPipe = `--import=${new URL('closed-pipe.mjs', import.meta.url)}`
  const child = spawn(process.execPath, [...nodeOptions, closedPipe, file, ...args], { stdio: 'inherit' })
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
    process.on(signal, () => {
      // Ctrl-C reaches the whole process group: the child has it already, and a second one would cut its farewell short.
      if (signal !== 'SIGINT' || !process.stdin.isTTY) child.kill(signal)
    })
  }
  child.on('error', (error) => {
    console.error(`cannot start ${process.execPath}: ${error.message}`)
    process.exit(1)
  })
  child.on('exit', (status, signal) => process.exit(status ?? 128 + (constants.signals[signal] ?? 0)))
}
