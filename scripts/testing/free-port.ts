export { freePort } from '../../packages/server/src/processes/free-port.ts'
