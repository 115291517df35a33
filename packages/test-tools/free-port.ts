export { freePort } from '../server/src/processes/free-port.ts'
