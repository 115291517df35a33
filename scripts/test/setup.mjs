// AVA requires this in the thread of each test file.
import * as fc from 'fast-check'

const hasFewRuns = process.env.TROUPE_TEST_SLOW !== '1' || process.env.TROUPE_TEST_GATE === '1'

fc.configureGlobal({
  // For properties that name no number of runs.
  numRuns: hasFewRuns ? 30 : process.env.CI ? 80 : 300,
  // Each run draws new inputs. CI judges a change, which must not fail because of other inputs: there they are the same.
  ...(process.env.CI ? { seed: 1 } : {}),
})
