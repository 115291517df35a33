// The worker of Piscina and of Tinypool. `workerData` names the package.
import { workerData } from 'node:worker_threads'
import { task } from './task.mjs'

// Tinypool wraps the value.
const { default: Pool } = await import(Array.isArray(workerData) ? workerData[1] : workerData)

export function run(input) {
  const result = task(input)
  return result instanceof ArrayBuffer ? Pool.move(result) : result
}
