export { type ConsumerOptions, consumer } from './cluster/delivery/consumer.ts'
export { diskDeliveryLog } from './cluster/delivery/disk-log.ts'
export {
  type DeliveryLog,
  DeliveryLogDamagedError,
  type Logged,
  type MemoryDeliveryLog,
  memoryDeliveryLog,
} from './cluster/delivery/log.ts'
export {
  type Consumer,
  DeliveryBufferFullError,
  type Producer,
  type ProducerOptions,
  producer,
} from './cluster/delivery/producer.ts'
export { deliveryGuarantee } from './cluster/delivery/protocol.ts'
export { reachableServices, watchServices } from './cluster/reachable-services.ts'
export type { SingletonOptions } from './cluster/singleton/options.ts'
export { SingletonBufferFullError } from './cluster/singleton/options.ts'
export { singleton } from './cluster/singleton/singleton.ts'
export { type Topic, type Topics, topic, topics } from './cluster/topics.ts'
export type { SingletonEvent } from './system/events.ts'
