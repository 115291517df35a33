import { setFlagsFromString } from 'node:v8'

/** Makes full collections rarer. `npm run bench -- file-costs` measures the CPU time that this saves. */
export function collectLessOften(): void {
  // Bun has no V8.
  if ('bun' in process.versions) return
  // The heap may triple between full collections, which helps small files.
  if (!isGiven('heap-growing-percent')) setFlagsFromString('--heap-growing-percent=200')
  // Without this flag, about every 64 MB of new buffers start a full collection (nodejs/node#61967).
  // It is set only for the V8 of Node 26, because later versions make it the default and then remove it.
  const countBuffers = 'external-memory-accounted-in-global-limit'
  if (process.versions.v8.startsWith('14.6.') && !isGiven(countBuffers)) setFlagsFromString(`--${countBuffers}`)
}

/** Whether the user has set a flag of V8, in any of its spellings. */
function isGiven(flag: string): boolean {
  return process.execArgv.some((option) => option.startsWith('--') && option.replaceAll('_', '-').includes(flag))
}
