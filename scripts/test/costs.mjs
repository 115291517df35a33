// The report of `npm test -- --costs`, from the records of packages/test-tools/costs.ts.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ROOT } from './suites/test-files.mjs'

const MAX_LISTED = 20

/** @returns the path of an empty file for the records, which is removed when this process ends */
export function createCostLog() {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-costs-'))
  process.on('exit', () => rmSync(folder, { recursive: true, force: true }))
  const log = join(folder, 'costs.jsonl')
  writeFileSync(log, '')
  return log
}

/**
 * Linux keeps one total for all ended children of a process, whichever thread started them. So each increase is charged to the file
 * that saw it first. That is approximate: a child of `spawnSync` is charged together with the next child that ends.
 *
 * @returns a line for each of the costliest files
 */
export function costliestFiles(log) {
  const byFile = new Map()
  const childrenByPid = new Map()
  for (const line of readFileSync(log, 'utf8').split('\n').filter(Boolean)) {
    const { file, own = 0, pid, children = 0 } = JSON.parse(line)
    const charged = childrenByPid.get(pid) ?? 0
    const increase = Math.max(0, children - charged)
    childrenByPid.set(pid, charged + increase)
    byFile.set(file, (byFile.get(file) ?? 0) + own + increase)
  }
  return [...byFile]
    .sort(([, a], [, b]) => b - a)
    .slice(0, MAX_LISTED)
    .map(([file, seconds]) => `${seconds.toFixed(1).padStart(7)} CPU s  ${file.replace(ROOT.href, '')}`)
}
