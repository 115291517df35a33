// For the console: these types may change with any version.

export type {
  BackupsView,
  Durations,
  EntitiesView,
  KeyspaceNode,
  KeyspaceView,
  ReplicaView,
  RequestCounts,
  ShardLoadView,
} from './shards/views.ts'
