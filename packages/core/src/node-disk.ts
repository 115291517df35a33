export { nodeDisk } from './host/node-disk.ts'
