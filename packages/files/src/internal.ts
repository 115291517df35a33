// For the command `troupe`: these may change with any version.

export { makeFolder } from './blocks/durable-file.ts'
export { type GatewayOptions, startGateway } from './gateway/gateway.ts'
export { GatewayClient, GatewayError } from './gateway/gateway-client.ts'
export { joinFileSystem } from './join.ts'
export { BLOCK_BYTES, type BlockId, COPIES, isBlockId } from './model/block.ts'
export { formatBytes, formatMs } from './model/format.ts'
export { Limit } from './model/limit.ts'
export { isFolderName } from './names/file-name.ts'
export {
  type Cluster,
  type ClusterOptions,
  GATEWAY,
  nextName,
  nodeNames,
  SERVED_NAME_COPIES,
  untilServing,
} from './nodes/cluster.ts'
export { openDataFolder } from './nodes/data-folder.ts'
export { startMemoryCluster } from './nodes/memory-cluster.ts'
export { operator } from './nodes/operator.ts'
