import { EVICTION, misses, type Replayed } from './replay.ts'
import { readTrace } from './trace.ts'

const POLICIES = ['default', 'min', ...Object.keys(EVICTION)] as Replayed[]

const USAGE = `usage: npm run cache:replay -- --policy NAME --capacity N FILE

  NAME  ${POLICIES.join(', ')}
  N     entries that the cache holds
  FILE  one key a request, 32-bit little-endian; .br is unpacked`

/** Runs `npm run cache:replay -- ARGS`. @returns the exit status */
export function replayCommand(args: readonly string[], out: Pick<Console, 'log' | 'error'>): number {
  const wrong = (what: string): number => {
    out.error(`${what}\n${USAGE}`)
    return 2
  }
  const given: Record<string, string | undefined> = {}
  const files: string[] = []
  // Both `--policy lru` and `--policy=lru`.
  const words = args.flatMap((arg) => (arg.startsWith('--') && arg.includes('=') ? splitAtFirst(arg) : [arg]))
  for (let i = 0; i < words.length; i++) {
    const word = words[i]!
    if (word === '--policy' || word === '--capacity') given[word] = words[++i]
    else if (word.startsWith('--')) return wrong(`unknown option ${word}`)
    else files.push(word)
  }
  const policy = POLICIES.find((name) => plain(name) === plain(given['--policy'] ?? 'default'))
  const capacity = Number(given['--capacity'])
  if (policy === undefined) return wrong(`there is no policy called ${given['--policy']}`)
  if (!Number.isSafeInteger(capacity) || capacity < 1) return wrong('--capacity has to be 1 or more')
  if (files.length !== 1) return wrong('name one file')
  try {
    const trace = readTrace(files[0]!)
    const missed = misses(policy, trace, capacity)
    const ratio = ((100 * missed) / trace.requests.length).toFixed(2)
    out.log(`requests ${trace.requests.length} misses ${missed} ratio ${ratio}%`)
    return 0
  } catch (error) {
    out.error(Error.isError(error) ? error.message : String(error))
    return 1
  }
}

function splitAtFirst(arg: string): [string, string] {
  const at = arg.indexOf('=')
  return [arg.slice(0, at), arg.slice(at + 1)]
}

/** Makes `S3FIFO` and `s3-fifo` equal. */
function plain(name: string): string {
  return name.toLowerCase().replaceAll(/[-_]/g, '')
}
