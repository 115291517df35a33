import { fileURLToPath } from 'node:url'
import { gzipSync } from 'node:zlib'
import { build } from 'esbuild'
import type { Bench, Report } from '../bench.ts'

/** Limit for a page, in bytes of gzip. The bench fails above it. */
const MOST_BYTES = 38_300

/** Measures the size of `peer.ts` as a page loads it, by part. */
export const bundleSize: Bench = {
  name: 'bundle',
  about: 'bytes a page loads to be a node: core and the transport for browsers, minified and gzipped, by part',
  rounds: 1,
  run: async () => report(await measure()),
}

interface Size {
  readonly gzipBytes: number
  readonly minifiedBytes: number
  /** Minified bytes by part, the largest first. */
  readonly parts: Readonly<Record<string, number>>
  /** Paths of all bundled files. */
  readonly inputs: readonly string[]
}

/** Fails if the bundle needs anything that browsers do not have. */
async function measure(): Promise<Size> {
  const { metafile, outputFiles } = await build({
    entryPoints: [fileURLToPath(new URL('peer.ts', import.meta.url))],
    bundle: true,
    minify: true,
    format: 'esm',
    platform: 'browser',
    target: 'es2022',
    conditions: ['@troupe/source'],
    metafile: true,
    write: false,
    logLevel: 'error',
  })
  const { contents } = outputFiles[0]!
  const inputs = Object.entries(Object.values(metafile.outputs)[0]!.inputs)
  const parts = new Map<string, number>()
  for (const [path, { bytesInOutput }] of inputs)
    parts.set(partOf(path), (parts.get(partOf(path)) ?? 0) + bytesInOutput)
  return {
    // `gzipSync` writes no time into the header, so the size is stable.
    gzipBytes: gzipSync(contents, { level: 9 }).length,
    minifiedBytes: contents.length,
    parts: Object.fromEntries([...parts].sort(([, a], [, b]) => b - a)),
    inputs: inputs.map(([path]) => path),
  }
}

/** Returns `core/remoting`, `transport-ws`, or the name of a dependency. */
function partOf(path: string): string {
  const dependency = /.*node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(path)?.[1]
  if (dependency !== undefined) return dependency
  const [, name, folder] = /packages\/([^/]+)\/src\/(?:([^/]+)\/)?/.exec(path) ?? []
  if (name === undefined) return 'the program'
  return name === 'core' ? `core/${folder ?? '*.ts'}` : name
}

const inWords = (bytes: number): string => bytes.toLocaleString('en')

function report(size: Size): Report {
  const { gzipBytes, minifiedBytes, parts } = size
  const width = Math.max(...Object.keys(parts).map((part) => part.length))
  const line = (part: string, bytes: number): string =>
    `${part.padEnd(width)} ${String(bytes).padStart(8)} ${((100 * bytes) / minifiedBytes).toFixed(1).padStart(5)} %`
  const text = [
    `${inWords(gzipBytes)} bytes of gzip, of ${inWords(MOST_BYTES)} at most; ${inWords(minifiedBytes)} minified, by part:`,
    ...Object.entries(parts).map(([part, bytes]) => line(part, bytes)),
  ].join('\n')
  const failed = `${inWords(gzipBytes)} bytes are more than the ${inWords(MOST_BYTES)} that are allowed for a page`
  return { json: size, text, ...(gzipBytes > MOST_BYTES ? { failed } : {}) }
}
