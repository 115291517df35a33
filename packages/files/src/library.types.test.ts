import type { Audit, FileSystemStatus, Files, fileSystem } from './index.ts'

// A fake that was written for 0.3.0 lacks the later members.
declare const fake: Omit<Files, 'purge'>
declare const audit: Omit<Audit, 'unknownBlocks'>
declare const status: Omit<FileSystemStatus, 'unknownBlocks'>
fake satisfies Files
audit satisfies Audit
status satisfies FileSystemStatus

declare const files: Awaited<ReturnType<typeof fileSystem>>
files.purge() satisfies Promise<void>
files satisfies Required<Files>

// In 0.4.0, the second parameter of a callback met no options.
declare const paths: string[]
paths.map(files.delete)
