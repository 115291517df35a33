/** Prints the figures of a simulated cluster: `simulated-main.js NODES`. */
import { simulate } from './simulated.ts'

console.log(JSON.stringify(await simulate(Number(process.argv[2]))))
