// For the console and for workflows: these types may change with any version.

export { lostClassIn } from './entities/format/values.ts'
export type {
  BackupsView,
  EntitiesView,
  KeyspaceNode,
  KeyspaceView,
  RequestCounts,
} from './shards/views.ts'
