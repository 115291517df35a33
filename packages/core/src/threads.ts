export { transfer } from './threads/payloads.ts'
export { type ThreadOptions, threaded } from './threads/threaded.ts'
