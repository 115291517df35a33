/** The options that let Node run a TypeScript file of this workspace; also what a program gives to its own children. */
export const nodeOptions = ['--conditions=@troupe/source']
