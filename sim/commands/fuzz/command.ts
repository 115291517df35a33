import { hash32 } from '@troupe/core'
import { parseSeed } from '@troupe/testkit/internal'
import type { Printer } from '../../../packages/cli/src/simulation/printer.ts'
import { Progress } from '../../../packages/cli/src/simulation/progress.ts'
import { overMemory } from './over-memory.ts'
import { overSockets } from './over-sockets.ts'
import { sum } from './target.ts'

const USAGE = `usage: npm run fuzz -- [--frames N] [--from SEED]

  --frames N   how many frames, default 50000; one in 20 goes over a socket
  --from S     the seed, default 0: a number, or any text

status: 0 no crashes, 1 crashes, 2 wrong usage`

/** One frame in 20 goes over a socket, which costs as much as many in memory. */
const SOCKET_ONE_IN = 20

/**
 * Runs `npm run fuzz -- ARGS`: sends frames that no honest node sends to listening systems.
 *
 * @returns the exit status: 0 if links were closed and nothing else failed, 1 after a crash, 2 for wrong usage
 */
export async function fuzz(args: readonly string[], printer: Printer): Promise<number> {
  const given = read(args)
  if (given === null) {
    printer.err(`${USAGE}\n`)
    return 2
  }
  const { frames, seed } = given
  const progress = new Progress(printer)
  let peakBytes = 0
  const watched = (before: number) => (sent: number) => {
    peakBytes = Math.max(peakBytes, process.memoryUsage.rss())
    progress.show((before + sent) / frames, `${before + sent} of ${frames} frames`)
  }
  const socketFrames = Math.floor(frames / SOCKET_ONE_IN)
  const openFrames = Math.floor((frames - socketFrames) / 2)
  const secretFrames = frames - socketFrames - openFrames
  const total = sum([
    await overMemory(openFrames, seed, false, watched(0)),
    await overMemory(secretFrames, seed + 1, true, watched(openFrames)),
    await overSockets(socketFrames, seed),
  ])
  watched(openFrames + secretFrames)(socketFrames)
  progress.clear()
  for (const crash of total.crashes.slice(0, 10)) printer.out(crash)
  const peak = Math.ceil(peakBytes / 2 ** 20)
  printer.out(
    `${total.frames} frames, ${total.crashes.length} crashes, ${total.closed} links closed, peak memory ${peak} MiB`,
  )
  return total.crashes.length > 0 ? 1 : 0
}

/** @returns null for wrong arguments */
function read(args: readonly string[]): { readonly frames: number; readonly seed: number } | null {
  let frames = 50_000
  let seed: number | string = 0
  for (let i = 0; i < args.length; i += 2) {
    const name = args[i]
    const value = args[i + 1]
    if (name === '--frames' && value !== undefined && /^[1-9]\d{0,8}$/.test(value)) frames = Number(value)
    else if (name === '--from' && value !== undefined) seed = parseSeed(value)
    else return null
  }
  return { frames, seed: typeof seed === 'number' ? seed : hash32(seed) }
}
