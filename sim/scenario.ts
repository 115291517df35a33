import type { DefaultsRelease } from '@troupe/core'
import { defaultsReleases } from '@troupe/core/internal'
import { scenario as checkedScenario, type Scenario } from '@troupe/testkit'

/** No `defaults`, and then each value that the option has. */
export const ALL_DEFAULTS: readonly (DefaultsRelease | undefined)[] = [undefined, ...defaultsReleases()]

/** Defines a scenario of this repository. Each seed draws one of {@link ALL_DEFAULTS}. */
export const scenario: typeof checkedScenario = (options) =>
  checkedScenario({ defaults: ALL_DEFAULTS, ...(options as Scenario) })
