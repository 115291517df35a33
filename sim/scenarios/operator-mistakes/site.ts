import type { Clock } from '@troupe/core'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import type { MemoryBucket } from '../../../packages/data/src/testing/memory-bucket.ts'
import { type FullPhase, fullPhaseOf } from '../../shared/faults/disk-space.ts'
import type { Application } from './application.ts'
import { Ledger } from './ledger.ts'
import { Notes } from './notes.ts'

/** The nemesis acts for this time. */
export const FAULTS_MS = 9_000

/** The configuration that the operator has meant for all nodes. */
export interface Configuration {
  /** The value of all rows. It tells them from the rows of a foreign folder, which have the same keys. */
  readonly token: number
  readonly isByRange: boolean
  readonly shards: number
  readonly replaceAfterMs: number
  /** The number of zones, over which the machines are dealt in turn. With 0, no node names a zone. */
  readonly zones: number
  /** The files beside one log that large rows give the folders: none, snapshots, or also further logs. */
  readonly ballast: 'none' | 'snapshots' | 'logs'
  /** The time in which other files fill the disks. */
  readonly fullDisks: FullPhase
}

/** The machines of a run as their operator sees them. It lives outside of all nodes. */
export class Site {
  readonly ledger: Ledger
  readonly notes: Notes = new Notes()
  /** The machines that run the application. The others stay idle when they start. */
  deployed: readonly string[] = []
  /** Deployed machines that stay idle for now. */
  idle: readonly string[] = []
  configuration!: Configuration
  /** The latest process of each machine, which may have ended. */
  readonly applications: Map<string, Application> = new Map()
  /** Nodes that start with a bucket write scheduled backups to it, and restore the newest one into a new cluster. */
  bucket: MemoryBucket | null = null
  /** Whether the nodes that start now open a second keyspace. */
  hasDrafts = false
  /** The time between `store` and the first type on the nodes that a platform adds. */
  opensAfterMs = 0
  /** Whether users send requests. */
  isOpen = true
  /** Keeps `minMembers` while nodes come and go, because running members must agree on it. */
  fixedMinMembers: number | null = null

  constructor(clock: Clock) {
    this.ledger = new Ledger(clock)
  }

  static of(node: SimulatedNode): Site {
    const site = node.outside(newSite)
    if (site.configuration !== undefined) return site
    const { random } = node
    site.deployed = Array.from({ length: node.others.length + 1 }, (_, i) => `n${i + 1}`)
    site.configuration = {
      token: random.below(2 ** 30),
      isByRange: random.below(2) === 0,
      shards: 1 + random.below(2),
      replaceAfterMs: random.below(2) === 0 ? 3_000 : 15_000,
      ballast: random.below(20) === 0 ? 'logs' : random.below(4) === 0 ? 'none' : 'snapshots',
      zones: random.below(4),
      fullDisks: fullPhaseOf(random.stream('full disks')),
    }
    return site
  }

  get minMembers(): number {
    return this.fixedMinMembers ?? (this.deployed.length >> 1) + 1
  }

  /** The zone of a deployed machine; undefined if the site has no zones. */
  zoneOf(name: string): string | undefined {
    const { zones } = this.configuration
    return zones === 0 ? undefined : `zone-${this.deployed.indexOf(name) % zones}`
  }

  /** Also passes the violations of the ledger on. @returns null while all nodes are down */
  static in({ nodes, world }: SimulatedCluster): Site | null {
    const site = nodes.values().next().value?.outside(newSite) ?? null
    world.violations.push(...(site?.ledger.violations.splice(0) ?? []))
    return site
  }
}

const newSite = (clock: Clock): Site => new Site(clock)
