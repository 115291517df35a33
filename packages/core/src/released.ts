import type { CreateSystemOptions } from './system-options.ts'

/**
 * Names that programs may still import from an earlier version, and that new ones do not need. The entry points that had
 * them export them from here.
 */

/**
 * The options that the first version had. Programs that fill in all of them still compile, so options that came later are
 * left out.
 *
 * @deprecated Use {@link CreateSystemOptions}.
 */
export type SystemOptions = Omit<
  CreateSystemOptions,
  'inheritContext' | 'exitWhenDown' | 'supervise' | 'admit' | 'token' | 'clientRate' | 'clientErrors' | 'defaults'
>
