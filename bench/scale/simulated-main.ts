/** Prints the figures of one simulated cluster: `simulated-main.js EXPERIMENT SETUP`. */
import { type Experiment, experiments } from './simulated.ts'

const [experiment, setup] = process.argv.slice(2)
console.log(JSON.stringify(await experiments[experiment as Experiment](JSON.parse(setup!))))
