import { existsSync } from 'node:fs'
import { mkdtempDisposable } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { nodeDisk } from '@troupe/core/node-disk'
import { coloured, DONE, FAILED, plain, type Terminal } from '../terminal.ts'
import { readJsonFile } from '../text-file.ts'

export interface DoctorOptions {
  readonly json?: boolean
  /** The URL of a PostgreSQL database. */
  readonly database?: string
  readonly schema?: string
}

/** The result of one check. `advice` is empty if there is nothing to do. */
export interface Finding {
  readonly name: string
  readonly isGood: boolean
  readonly found: string
  readonly advice: string
}

/** `troupe doctor`: checks the machine and the project for common problems. */
export async function doctor(options: DoctorOptions, terminal: Terminal): Promise<number> {
  const { engineFindings } = await import('./doctor-engines.ts')
  const findings = [
    node(),
    moduleType(terminal.folder),
    decoder(),
    await locks(),
    ...(await engineFindings(options, terminal)),
  ]
  if (options.json) terminal.out(JSON.stringify(findings))
  else
    for (const { name, isGood, found, advice } of findings) {
      terminal.out(
        `${coloured(terminal, isGood ? 'good' : 'warn', isGood ? 'ok  ' : 'warn')} ${plain(name)}: ${plain(String(found))}`,
      )
      if (!isGood) terminal.out(`     ${plain(advice)}`)
    }
  return findings.every(({ isGood }) => isGood) ? DONE : FAILED
}

function node(): Finding {
  const isGood = Number.parseInt(process.versions.node, 10) >= 26
  return { name: 'Node', isGood, found: process.version, advice: 'Troupe needs Node 26 or later.' }
}

function moduleType(folder: string): Finding {
  const file = join(folder, 'package.json')
  const type = existsSync(file) ? readJsonFile<{ readonly type?: string }>(file).type : undefined
  const found = existsSync(file) ? (type ?? 'commonjs') : 'no package.json here'
  const advice = 'Run `npm pkg set type=module`, so that programs can use `import` and `await` as in the manual.'
  return { name: 'modules', isGood: type === 'module', found, advice }
}

/** cbor-x falls back to JavaScript silently. */
function decoder(): Finding {
  const require = createRequire(import.meta.url)
  let isNative = true
  try {
    createRequire(require.resolve('cbor-x')).resolve('cbor-extract')
  } catch {
    isNative = false
  }
  const found = isNative ? 'native' : 'JavaScript'
  const advice = 'Messages are decoded more slowly. Install without `--omit=optional`.'
  return { name: 'decoder', isGood: isNative, found, advice }
}

async function locks(): Promise<Finding> {
  const name = 'file locks'
  try {
    await using folder = await mkdtempDisposable(join(tmpdir(), 'troupe-doctor-'))
    await (await nodeDisk(folder.path).lock!('doctor')).release()
    return { name, isGood: true, found: 'provided by the operating system', advice: '' }
  } catch (error) {
    return { name, isGood: false, found: 'not available', advice: `No data folder opens: ${(error as Error).message}.` }
  }
}
