export type { ClientOptions, ClientSystem } from './browser/create-system.ts'
export { createSystem } from './browser/create-system.ts'
export type { Prover } from './browser/greeting.ts'
export { proofs } from './browser/greeting.ts'
