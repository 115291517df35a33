// For the console: these types may change with any version.

export type {
  BackupsView,
  EntitiesView,
  KeyspaceNode,
  KeyspaceView,
  RequestCounts,
} from './shards/views.ts'
