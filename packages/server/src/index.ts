export { type HttpHandler, type HttpHandlerOptions, httpHandler } from './http/handler.ts'
export { type ServerOptions, startServer } from './server.ts'
export { type NodeOptions, startNode } from './start-node.ts'
