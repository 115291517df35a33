import type { Files, fileSystem } from './index.ts'

declare const files: Awaited<ReturnType<typeof fileSystem>>
files satisfies Files
files.purge() satisfies Promise<void>

// A callback gets an index as its second argument.
declare const paths: string[]
paths.map(files.delete)
