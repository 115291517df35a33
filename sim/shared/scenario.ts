import type { DefaultsRelease } from '@troupe/core'
import { defaultsReleases } from '@troupe/core/hooks/internal'
import { scenario as checkedScenario, type Scenario } from '@troupe/testkit'

/** Each value of `defaults`, alternating with none. A new release then leaves the seeds without `defaults` as they were. */
export const ALL_DEFAULTS: readonly (DefaultsRelease | undefined)[] = defaultsReleases().flatMap((release) => [
  undefined,
  release,
])

/** Defines a scenario of this repository. Each seed draws one of {@link ALL_DEFAULTS}. */
export const scenario: typeof checkedScenario = (options) =>
  checkedScenario({ defaults: ALL_DEFAULTS, ...(options as Scenario) })
