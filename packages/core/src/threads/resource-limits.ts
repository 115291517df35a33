import type { ResourceLimits } from 'node:worker_threads'
import { toError } from '../host/errors.ts'
import { checkOptions, is } from '../host/options.ts'

const CHECKS = {
  maxOldGenerationSizeMb: is.number(0, Infinity),
  maxYoungGenerationSizeMb: is.number(0, Infinity),
  codeRangeSizeMb: is.number(0, Infinity),
  stackSizeMb: is.number(0, Infinity),
} as const

/** These flags of V8 apply to all threads of a process, and take precedence. */
const OVERRIDES = [
  ['maxOldGenerationSizeMb', /--max[-_](old[-_]space|heap)[-_]size\S*/],
  ['maxYoungGenerationSizeMb', /--max[-_](semi[-_]space|heap)[-_]size\S*/],
] as const

/** Returns a warning for each limit that Node would ignore silently. */
export function warningsAbout(limits: ResourceLimits): string[] {
  const warnings: string[] = []
  for (const [name, value] of Object.entries(limits)) {
    try {
      checkOptions('resourceLimits', { [name]: value }, CHECKS)
    } catch (error) {
      warnings.push(`a limit has no effect: ${toError(error).message}`)
    }
  }
  const flags = [...process.execArgv, process.env.NODE_OPTIONS].join(' ')
  for (const [name, pattern] of OVERRIDES) {
    const flag = pattern.exec(flags)?.[0]
    if (flag === undefined || limits[name] === undefined) continue
    warnings.push(
      `resourceLimits.${name} has no effect, because ${flag} overrides it; remove that flag from the command or from NODE_OPTIONS`,
    )
  }
  return warnings
}
