/** The flags of main.ts and server.ts. The first value of each flag is its default. */
import { parseArgs } from 'node:util'
import {
  type BalancingStrategy,
  BoundedRingHash,
  LeastConnections,
  LeastLoaded,
  PeakEwma,
  RandomChoice,
  RoundRobin,
  TwoChoices,
} from 'troupe/strategies/balancing'
import {
  type EvictionPolicy,
  evictionPolicies,
  WriteAround,
  WriteBehind,
  type WriteStrategy,
  WriteThrough,
} from 'troupe/strategies/caching'
import {
  Asynchronous,
  Majority,
  PrimaryBackup,
  type ReplicationStrategy,
  Synchronous,
} from 'troupe/strategies/replication'

export interface Strategies {
  readonly balancing: BalancingStrategy
  readonly eviction: EvictionPolicy
  readonly writes: WriteStrategy
  readonly replication: ReplicationStrategy
}

export interface Flags extends Strategies {
  readonly on: (typeof CHOICES.on)[number]
  readonly kill: (typeof CHOICES.kill)[number]
  readonly verbose: boolean
}

const BALANCING = {
  'round-robin': RoundRobin,
  random: RandomChoice,
  'least-connections': LeastConnections,
  'least-loaded': LeastLoaded,
  'two-choices': TwoChoices,
  'peak-ewma': PeakEwma,
  // Any server can serve any key, so the keys of a lost one need not wait until it counts as down.
  hash: BoundedRingHash,
}
const WRITES = { through: WriteThrough, around: WriteAround, behind: WriteBehind }
const REPLICATION = {
  'primary-backup': PrimaryBackup,
  synchronous: Synchronous,
  asynchronous: Asynchronous,
  majority: Majority,
}

export const CHOICES = {
  on: ['memory', 'processes', 'hosts'],
  kill: ['primary', 'youngest', 'oldest'],
  balancing: namesOf(BALANCING),
  eviction: namesOf(evictionPolicies),
  writes: namesOf(WRITES),
  replication: namesOf(REPLICATION),
} as const

const USAGE = [
  'flags, each with its default first:',
  ...Object.entries(CHOICES).map(([flag, names]) => `  --${flag.padEnd(12)} ${names.join(', ')}`),
  '  --verbose      prints the log of the cluster',
].join('\n')

/** @throws for an unknown flag or value */
export function parseFlags(args: readonly string[]): Flags {
  const options = Object.fromEntries(namesOf(CHOICES).map((flag) => [flag, { type: 'string' } as const]))
  const { values } = parseArgs({ args: [...args], options: { ...options, verbose: { type: 'boolean' } } })
  const chosen = <F extends keyof typeof CHOICES>(flag: F): (typeof CHOICES)[F][number] => {
    const given = Reflect.get(values, flag) ?? CHOICES[flag][0]
    const name = CHOICES[flag].find((each) => each === given)
    if (name === undefined) throw new Error(`--${flag} must be one of ${CHOICES[flag].join(', ')}, not "${given}"`)
    return name
  }
  return {
    on: chosen('on'),
    kill: chosen('kill'),
    verbose: values.verbose ?? false,
    balancing: new BALANCING[chosen('balancing')](),
    eviction: evictionPolicies[chosen('eviction')](),
    writes: new WRITES[chosen('writes')](),
    replication: new REPLICATION[chosen('replication')](),
  }
}

/** Parses the command line. Ends the process after `--help` or a mistake. */
export function commandLineFlags(program: 'main' | 'server'): Flags {
  const args = process.argv.slice(2)
  if (args.includes('--help')) {
    console.log(USAGE)
    process.exit(0)
  }
  try {
    const flags = parseFlags(args)
    if (program === 'main' && flags.on !== 'hosts') return flags
    if (!process.env.SEEDS) throw new Error('set SEEDS to the addresses of three servers: ws://HOST:PORT,...')
    // With `--on processes`, the servers get all flags of main.ts.
    if (flags.on === 'processes') return flags
    const isOfServer = (arg: string): boolean => arg.startsWith('--replication')
    const misplaced = args.find((arg) => arg.startsWith('--') && isOfServer(arg) !== (program === 'server'))
    if (misplaced) throw new Error(`${misplaced}: give --replication to server.ts, and all other flags to main.ts`)
    return flags
  } catch (error) {
    console.error(`${(error as Error).message}\n\n${USAGE}`)
    process.exit(2)
  }
}

function namesOf<K extends string>(table: Readonly<Record<K, unknown>>): readonly K[] {
  return Object.keys(table) as K[]
}
