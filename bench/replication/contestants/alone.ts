import type { Contestant } from '../contestant.ts'
import { startKeyspace } from './keyspace.ts'

/** A keyspace of one node with a disk. Its client is another process, like that of a database. */
export const contestant: Contestant = { start: (folder) => startKeyspace(folder, ['a']) }
