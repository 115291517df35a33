import test from 'ava'
import type { Cluster, Redis } from 'ioredis'
import type { Redis as Valkey, Cluster as ValkeyCluster } from 'iovalkey'
import type { RedisClientType, RedisClusterType } from 'redis'
import type * as redis6 from 'redis-6'
import type { RedisStoreOptions } from '../redis.ts'

type Client = Redis | Cluster | Valkey | ValkeyCluster | RedisClientType | RedisClusterType | Version6
type Version6 = redis6.RedisClientType | redis6.RedisClusterType

test('the options of RedisStore accept each client, of a server or a cluster', (t) => {
  t.truthy((client: Client): RedisStoreOptions => ({ client, namespace: 'a' }))
})
