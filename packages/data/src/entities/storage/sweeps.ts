import type { ActorSystem } from '@troupe/core'
import type { Sweeps } from '../../embedded/host/compaction/compaction.ts'
import { compactor } from '../../embedded/host/compaction/compactor.ts'
import type { RowsMachine } from '../../rows/machine/machine.ts'
import type { Page } from '../../rows/operations.ts'
import type { EntityCodec } from '../format/codec.ts'
import { decodeRow } from '../format/row-format.ts'
import { ALARMS, alarmRow, keyOf, stateRow } from '../format/row-keys.ts'
import { CLEAN_UP_MS } from '../row/entity-row.ts'

/** Allows for the clock of the node that has written the index. */
const HORIZON_MS = 10 * CLEAN_UP_MS
const PAGE_ROWS = 256

/** Makes `store.compact` wait for the sweeps of an entity type. */
export function compactAfterSweeps(system: ActorSystem, type: string, codec: EntityCodec): void {
  system.extension(compactor).sweeps.set(type, sweepsOf(codec))
}

/** Finds the entities whose deleted rows or events are still stored. Each has an early row in the alarm index, for its next owner. */
function sweepsOf(codec: EntityCodec): Sweeps {
  return {
    *candidates(machine, wallMs) {
      const end = alarmRow(Math.ceil(wallMs) + HORIZON_MS, '')
      for (let start: string | null = ALARMS; start !== null;) {
        const { rows, next } = pageOf(machine, start, end)
        yield rows.map(([row]) => keyOf(row))
        start = next
      }
    },
    isPending(machine, key) {
      return pageOf(machine, stateRow(key), `${stateRow(key)}\0`).rows.some(([, { value }]) => {
        const { garbage, collections } = decodeRow(value, null, codec)
        return garbage.length > 0 || collections?.hasGarbage === true
      })
    },
  }
}

function pageOf(machine: RowsMachine, start: string, end: string): Page {
  return machine.query({ kind: 'list', start, end, reverse: false, limit: PAGE_ROWS }) as Page
}
