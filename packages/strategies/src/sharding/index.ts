export {
  ColumnGroup,
  type ColumnRow,
  ColumnSharding,
  type ColumnShardingOptions,
  type Columns,
  ColumnTable,
  columnGroup,
  columnTable,
  type Projection,
} from './column-table.ts'
export { ListSharding, type ListShardingOptions } from './list.ts'
export { RangeSharding, type RangeShardingOptions } from './range.ts'
export { RendezvousSharding } from './rendezvous.ts'
export { type ShardedOptions, sharded } from './sharded.ts'
export { KeyValue, keyValueShard, type Row, type Scan, shardedStore } from './sharded-store.ts'
export type { ShardingStrategy, ShardRange } from './strategy.ts'
