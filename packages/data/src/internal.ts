// For the console: these types may change with any version.

export type {
  BackupsView,
  Durations,
  EntitiesView,
  KeyspaceNode,
  KeyspaceView,
  RequestCounts,
} from './shards/views.ts'
