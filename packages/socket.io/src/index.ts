export { type AdapterOptions, createAdapter } from './adapter.ts'
