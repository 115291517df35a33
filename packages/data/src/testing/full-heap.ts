// A node with a small heap: `fill` adds rows until they are refused, and `empty` deletes them. It prints what it saw, and kills itself.
import { writeSync } from 'node:fs'
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entity, store } from '../index.ts'

interface Site {
  visit: (count: number) => void
  count: () => number
  forget: () => void
}

const SITES = 50
const VISITS = 100
const PATIENT = { timeoutMs: 60_000 } as const

const [folder, step] = process.argv.slice(-2)
const system = await createSystem({ name: 'a', log: false })
const data = store(system, { disk: nodeDisk(folder!), rows: 'memory' })
const site = entity(protocol<Site>('site'), (ctx) => {
  const state = ctx.state({ count: 0 })
  const visits = ctx.rows<string>('visits')
  return {
    visit: (count) => {
      for (let i = 0; i < count; i++) visits.put(`${state.count++}/${'page/'.repeat(30)}`, 'seen')
    },
    count: () => state.count,
    forget: () => ctx.forget(),
  }
})
const sites = entities(system, site)
const refs = Array.from({ length: SITES }, (_, i) => sites.get(`site-${i}`))

async function countRows(): Promise<number> {
  const counts = await Promise.all(refs.map((ref) => ref.ask('count', undefined, PATIENT)))
  return counts.reduce((sum, count) => sum + count)
}

/** @returns the error of a refused visit; null if all were accepted */
async function visitAll(): Promise<Error | null> {
  const results = await Promise.allSettled(refs.map((ref) => ref.ask('visit', VISITS, PATIENT)))
  return results.find((result) => result.status === 'rejected')?.reason ?? null
}

async function fill(): Promise<object> {
  let refusal: Error | null = null
  while (refusal === null) refusal = await visitAll()
  let backupBytes = 0
  for await (const chunk of data.backup()) backupBytes += chunk.length
  return { refusal: refusal.message, rows: await countRows(), backupBytes }
}

async function empty(): Promise<object> {
  const rows = await countRows()
  await Promise.all(refs.map((ref) => ref.ask('forget', undefined, PATIENT)))
  const untilMs = system.clock.now() + PATIENT.timeoutMs
  while ((await data.status()).nodes[0]!.problem !== null && system.clock.now() < untilMs)
    await new Promise<void>((resolve) => system.after(100, resolve))
  return { rows, isAccepted: (await visitAll()) === null }
}

writeSync(1, JSON.stringify(await (step === 'fill' ? fill() : empty())))
process.kill(process.pid, 'SIGKILL')
