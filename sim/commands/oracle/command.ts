import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import type { Out } from '../check/command.ts'
import { type Comparison, linearizabilityOracle } from './linearizability.ts'
import { raftOracle } from './raft.ts'

/** A comparison of our verdicts with known ones. */
interface Oracle {
  /** Its folder below that of all oracles. */
  readonly folder: string
  compare(folder: string): Comparison
}

const ORACLES: Readonly<Record<string, Oracle>> = {
  linearizability: { folder: 'porcupine', compare: linearizabilityOracle },
  raft: { folder: 'etcd-raft', compare: raftOracle },
}

const USAGE = `usage: npm run oracle -- NAME [DIR]

  NAME   ${Object.keys(ORACLES).join(', ')}
  DIR    the folder with the data; by default the one of that oracle in the folder that TROUPE_ORACLES names`

/**
 * Runs `npm run oracle -- ARGS`.
 *
 * @param home folder with the data of all oracles, if any
 * @param from folder that a given path is relative to
 * @returns the exit status: 0 if all verdicts agree, 1 if not, 2 for wrong usage
 */
export function oracle(args: readonly string[], out: Out, home: string | undefined, from: string): number {
  const [name, given, ...more] = args
  const known = name !== undefined && Object.hasOwn(ORACLES, name) ? ORACLES[name]! : null
  const wrong = (what: string): number => {
    out.error(`${what}\n\n${USAGE}`)
    return 2
  }
  if (known === null) return wrong(name === undefined ? 'name an oracle' : `there is no oracle called ${name}`)
  if (more.length > 0) return wrong(`one folder at a time; leave out ${more.join(' ')}`)
  const usual = home === undefined || home === '' ? null : join(home, known.folder)
  const folder = given === undefined ? usual : resolve(from, given)
  if (folder === null) return wrong('no data: name its folder, or set TROUPE_ORACLES')
  if (!existsSync(folder)) return wrong(`there is no folder ${folder}`)
  const { compared, agreed = [], differences } = known.compare(folder)
  for (const line of [...agreed, ...differences]) out.log(line)
  out.log(`${compared - differences.length} of ${compared} verdicts agree`)
  // Fails without any comparison, because that proves nothing.
  return differences.length > 0 || compared === 0 ? 1 : 0
}
