/** The places of the list of replica groups: the database, the list of types of a cluster, or a file of a standalone node. */
import type { ActorSystem, Disk } from '@troupe/core'
import { type Catalog, catalog } from '../embedded/folder/catalog.ts'
import { RecordFile } from '../embedded/folder/record-file.ts'
import type { EngineNode } from '../engine/node/engine-node.ts'
import { localData } from '../local/local-data.ts'
import { type GroupMark, keyOfMark } from '../shards/group-marks.ts'
import { sleep } from '../time/sleep.ts'

export interface MarkStorage {
  /** Whether it reports each mark that it reads or receives. Otherwise the list has to ask. */
  readonly reports: boolean
  /** Saves marks. Calls do not overlap. @returns the marks that it had before, or more */
  exchange(marks: readonly GroupMark[]): Promise<readonly GroupMark[]>
}

const FILE = 'store-groups'
const FORMAT = 1
const POLL_MS = 50

export function markStorageOf(system: ActorSystem, onMark: (mark: GroupMark) => void): MarkStorage {
  const { engine, defaults } = system.extension(localData)
  if (engine !== null) return inDatabase(engine)
  if (system.members.length > 0) return inCatalog(system, system.extension(catalog), onMark)
  return defaults?.disk === undefined ? { reports: true, exchange: async () => [] } : inFile(defaults.disk)
}

function inDatabase({ lease }: EngineNode): MarkStorage {
  return {
    reports: false,
    exchange: (marks) => lease.breakers.callUnguarded('markGroups', (database) => database.markGroups(marks)),
  }
}

function inCatalog(system: ActorSystem, types: Catalog, onMark: (mark: GroupMark) => void): MarkStorage {
  types.onGroupMark = onMark
  return {
    reports: true,
    async exchange(marks) {
      types.addGroupMarks(marks)
      await types.save()
      while (!types.isComplete) await sleep(system, POLL_MS)
      return types.groupMarks
    },
  }
}

/** A corrupt file is written again from the groups that run. */
function inFile(disk: Disk): MarkStorage {
  const file = new RecordFile<readonly GroupMark[]>(disk, FILE, FORMAT)
  let stored: readonly GroupMark[] | null = null
  return {
    reports: false,
    async exchange(marks) {
      stored ??= (await file.readIntact()) ?? []
      const all = [...new Map([...stored, ...marks].map((mark) => [keyOfMark(mark), mark])).values()]
      if (all.length > stored.length) await file.write(all)
      stored = all
      return all
    },
  }
}
