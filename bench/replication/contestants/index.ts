import type { Contestant } from '../contestant.ts'

interface Entry {
  /** Program that must be on the path. Otherwise the contestant is skipped. */
  readonly program: string | null
  /** Dynamic import, so that a process has the code of one contestant only. */
  readonly load: () => Promise<{ readonly contestant: Contestant }>
}

export const CONTESTANTS = {
  raft: { program: null, load: () => import('./raft.ts') },
  keyspace: { program: null, load: () => import('./keyspace.ts') },
  alone: { program: null, load: () => import('./alone.ts') },
  embedded: { program: null, load: () => import('./embedded.ts') },
  postgres: { program: 'initdb', load: () => import('./postgres.ts') },
  redis: { program: 'redis-server', load: () => import('./redis.ts') },
  etcd: { program: 'etcd', load: () => import('./etcd.ts') },
} as const satisfies Record<string, Entry>

export type ContestantName = keyof typeof CONTESTANTS
