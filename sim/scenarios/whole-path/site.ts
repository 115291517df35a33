/** The parts of a run that no crash reaches. */
import type { Clock, Ref } from '@troupe/core'
import type { Cache } from '@troupe/strategies/caching'
import type { SimulatedClient, SimulatedNode } from '@troupe/testkit'
import { Database } from './database.ts'
import { GroupList } from './group-list.ts'
import type { Violate } from './laws.ts'
import { Ledger } from './ledger.ts'
import { Redis } from './redis.ts'
import type { Failure } from './service.ts'
import { drawTerms, NODES, type Terms } from './terms.ts'

type Machine = SimulatedNode | SimulatedClient

export class Site {
  readonly terms: Terms
  readonly violate: Violate
  readonly ledger: Ledger
  readonly database: Database
  readonly redis: Redis
  readonly list: GroupList
  /** The cache that the service of each node reads and writes. */
  readonly fronts: Map<string, Ref<Cache<number>>> = new Map()
  /** The owners of the distributed cache, as each node is configured. */
  readonly owners: Map<string, readonly string[]> = new Map(NODES.map((name) => [name, NODES]))
  /** The nodes whose service fails each request. */
  readonly failing: Map<string, Failure> = new Map()
  /** The processes that have begun a graceful stop. */
  readonly stopping: Set<SimulatedNode> = new Set()
  readonly warnings: { readonly node: string; readonly path: string }[] = []
  /** The start of the phase without faults has been seen, so no further trouble begins. */
  isHealing = false
  /** The number of troubles in progress; null until they are planned. */
  troubles: number | null = null
  /** The writes of hot keys count down, and those of callers up. */
  lastHotId = 0

  constructor(first: Machine, clock: Clock, fixed: Partial<Terms>) {
    this.terms = { ...drawTerms(first.random.stream('terms')), ...fixed }
    const terms = Object.entries(this.terms).map(([name, value]) => `${name}=${value}`)
    first.note('terms', this.terms)
    this.violate = (name, message) => first.note(name, `${message} (${terms.join(' ')})`)
    this.ledger = new Ledger(this.terms, clock, this.violate)
    this.database = new Database(this.ledger)
    this.redis = new Redis(clock, this.violate)
    this.list = new GroupList(this.terms, clock, this.violate)
  }
}

/** @param fixed the terms that are not drawn, if this is the first call of a run */
export function siteOf(machine: Machine, fixed: Partial<Terms> = {}): Site {
  const slot = machine.outside(emptySlot)
  slot.site ??= new Site(machine, slot.clock, fixed)
  return slot.site
}

function emptySlot(clock: Clock): { readonly clock: Clock; site: Site | null } {
  return { clock, site: null }
}
