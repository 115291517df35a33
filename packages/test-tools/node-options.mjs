/** tsx runs any TypeScript. Tests start many processes, and each needs a second less of CPU time if it only strips types. */
const loader = import.meta.resolve(process.env.TROUPE_STRIP_TYPES === '1' ? './register-strip-types.mjs' : 'tsx')

/** The options that let Node run a TypeScript file of this workspace; also what a program gives to its own children. */
export const nodeOptions = [
  '--conditions=@troupe/source',
  ...(process.features.typescript ? ['--disable-warning=ExperimentalWarning'] : [`--import=${loader}`]),
]
