// For the other packages of Troupe and their tests: these may change with any version.

export { HistoryError } from './checkers/history-error.ts'
export { checkLinearizable } from './checkers/linearizability.ts'
export { caveatsOf, type Traits, traitsOf } from './explorer/caveats.ts'
export { checkDeterminism } from './explorer/determinism.ts'
export { runSeed } from './explorer/explore.ts'
export { limitsFor, ReproFormatError, simulateOptions } from './explorer/repro.ts'
export { parseSeed } from './explorer/seeds.ts'
export { Sweep } from './explorer/sweep.ts'
export { NO_COVERAGE } from './simulation/coverage.ts'
