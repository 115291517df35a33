export { type ServerOptions, startServer } from './server.ts'
export { type NodeOptions, startNode } from './start-node.ts'
