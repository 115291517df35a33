import { readdirSync, readFileSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { createSystem, TroupeError } from '@troupe/core'
import { postgres } from '@troupe/data/postgres'
import { CALLED_WRONGLY, CommandError, type Terminal } from '../terminal.ts'
import type { DoctorOptions, Finding } from './doctor.ts'

/** The optional package that each entry needs. */
const DRIVERS = { 'troupe/postgres': 'pg', 'troupe/transport-nats': '@nats-io/transport-node' } as const
/** The search for imports ends after this many folders, and skips larger files. */
const MAX_FOLDERS = 1_000
const MAX_FILE_BYTES = 256 * 1024

/** Checks the drivers of the engines that the project imports, and its database. */
export async function engineFindings(
  { database, schema }: DoctorOptions,
  { folder, env }: Terminal,
): Promise<readonly Finding[]> {
  if (database !== undefined && !/^postgres(ql)?:\/\//.test(database.trim()))
    throw new CommandError('--database must look like postgres://user:password@host:5432/name', CALLED_WRONGLY)
  const require = createRequire(join(folder, 'package.json'))
  const drivers = driversIn(folder)
  if (database !== undefined || schema !== undefined) drivers.add('pg')
  const findings = [...drivers].map((name): Finding => {
    const isGood = resolves(require, name)
    return { name, isGood, found: isGood ? 'installed' : 'not installed', advice: `Run \`npm install ${name}\`.` }
  })
  if (!findings.some(({ name, isGood }) => name === 'pg' && isGood)) return findings
  const connectionString = (database ?? env.DATABASE_URL)?.trim()
  if (!connectionString)
    return [
      ...findings,
      { name: 'database', isGood: true, found: 'not checked without --database or DATABASE_URL', advice: '' },
    ]

  const pool = new (require('pg').Pool)({ connectionString, connectionTimeoutMillis: 15_000 })
  const system = await createSystem({ name: 'doctor', log: false })
  try {
    const engine = postgres(pool, schema === undefined ? {} : { schema })
    return [...findings, ...(await engine.connect(system).diagnose())]
  } catch (error) {
    if (!(error instanceof TroupeError)) throw error
    return [...findings, { name: 'database', isGood: false, found: 'not usable', advice: error.message }]
  } finally {
    await system.stop()
    await pool.end()
  }
}

/** The drivers of the entries that the project's sources import. */
function driversIn(project: string): Set<string> {
  const drivers = new Set<string>()
  const paths = statSync(join(project, 'package.json'), { throwIfNoEntry: false }) ? [project] : []
  for (const path of paths) {
    try {
      for (const entry of readdirSync(path, { withFileTypes: true })) {
        const { name } = entry
        if (entry.isDirectory() && paths.length < MAX_FOLDERS && name !== 'node_modules' && !name.startsWith('.'))
          paths.push(join(path, name))
        if (!entry.isFile() || !/\.[cm]?[jt]sx?$/.test(name) || statSync(join(path, name)).size > MAX_FILE_BYTES)
          continue
        const source = readFileSync(join(path, name), 'utf8')
        for (const [module, driver] of Object.entries(DRIVERS))
          if (source.includes(`'${module}'`) || source.includes(`"${module}"`)) drivers.add(driver)
      }
    } catch (error) {
      // A folder that the user cannot read, such as the data of a container, has no sources.
      if (!(Error.isError(error) && 'syscall' in error)) throw error
    }
  }
  return drivers
}

function resolves(require: NodeJS.Require, name: string): boolean {
  try {
    return require.resolve(name) !== ''
  } catch {
    return false
  }
}
