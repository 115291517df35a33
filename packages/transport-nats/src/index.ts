export { natsTransport } from './nats-transport.ts'
export type { NatsTlsOptions, NatsTransportOptions } from './options.ts'
