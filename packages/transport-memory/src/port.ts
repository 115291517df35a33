export { type PortLike, type PortTransport, portTransport } from './port-transport.ts'
