import type { SimulatedCluster } from '@troupe/testkit'
import { agree } from '../../shared/checks/members.ts'
import { ATTEMPTS, type Services } from './application.ts'
import { type Day, dayIn } from './day.ts'
import { KEYS } from './pages.ts'

/** The time after the last fault by which all is well again. */
export const RECOVERY_MS = 60_000
/** One more crash than `attempts` may be needed to tell the poison from its neighbours, and a fault may hide another. */
const MAX_CRASHES = ATTEMPTS + 3
const POLL_MS = 500

/** The invariant: a node whose process runs has not stopped, and poison ends only a few processes. */
export function brokenLaw(cluster: SimulatedCluster): string | null {
  for (const { name, system } of cluster.nodes.values())
    if (system.stopped) return `no process ends unless it was killed: ${name} has stopped by itself`
  const day = dayIn(cluster)
  for (const [name, { crashes }] of day?.work ?? [])
    if (crashes > MAX_CRASHES) return `poison is contained: ${name} has ended ${crashes} processes`
  for (const [law, complaint] of day?.complaints ?? []) return `${law}: ${complaint}`
  return null
}

/** Ends the troubles that still last. @returns whether all nodes form one cluster */
export function hasRecovered(cluster: SimulatedCluster): boolean {
  const day = dayIn(cluster)!
  day.healedMs ??= cluster.nowMs
  for (const end of day.troubles) end()
  day.troubles.clear()
  return agree(cluster)
}

/** Waits until every request is answered, all work is done and every page is up to date, and then compares the data with the ledger. */
export async function audit(cluster: SimulatedCluster): Promise<void> {
  const { world } = cluster
  const day = dayIn(cluster)!
  // A stop or poison may still end a process, so each attempt uses the processes that run at that time.
  const running = (): Services[] => [...cluster.nodes.keys()].map((name) => day.services.get(name)!)
  const eventually = async (law: string, problem: () => Promise<string | null>): Promise<boolean> => {
    for (;;) {
      const message = await problem().catch(String)
      if (message === null) return true
      if (cluster.nowMs > day.healedMs! + RECOVERY_MS) {
        world.violations.push({
          kind: 'liveness',
          name: law,
          message: `${message} (${day.storage})`,
          atMs: world.nowMs,
        })
        return false
      }
      await cluster.sleep(POLL_MS)
    }
  }
  if (!(await eventually('every request is answered', () => useEverything(day, running())))) return
  if (!(await eventually('nothing acknowledged is lost', async () => unfinishedWork(day)))) return
  if (!(await eventually('every client is up to date', () => stalePage(day, running()[0]!)))) return
  await eventually('every request is answered', () => checkCounters(day, running()[0]!))
  for (const [name, message] of day.complaints)
    world.violations.push({ kind: 'safety', name, message, atMs: world.nowMs })
}

/** Uses each handle that a node or a page has had since its start. */
async function useEverything(day: Day, all: readonly Services[]): Promise<null> {
  const requests = all.flatMap(({ node, counters, notes, tasks }) => [
    ...KEYS.map((key) => day.increment(key, (name) => counters.get(key).ask('add', name))),
    notes.put(node.name, 'up'),
    tasks.status(),
  ])
  for (const { key, counter } of day.pages.values())
    requests.push(day.increment(key, (name) => counter.ask('add', name)))
  await Promise.all(requests)
  return null
}

function unfinishedWork(day: Day): string | null {
  for (const [name, { isAcknowledged, isPoison, completions }] of day.work)
    if (isAcknowledged && !isPoison && completions === 0) return `${name} was acknowledged, but has not run to its end`
  return null
}

async function stalePage(day: Day, services: Services): Promise<string | null> {
  for (const [name, page] of day.pages) {
    const names = await namesOf(services, page.key)
    if (page.count !== names.length) return `${name} follows the count ${page.count}, not ${names.length}`
    if (page.names.join() !== names.join()) return `${name} has streamed ${page.names.length} of ${names.length} rows`
  }
  return null
}

async function checkCounters(day: Day, services: Services): Promise<null> {
  for (const key of KEYS) {
    const names = await namesOf(services, key)
    const twice = names.find((name, i) => names.indexOf(name) !== i)
    day.check(twice === undefined, 'a request has one effect', `${twice} was counted twice`)
    for (const [name, increment] of day.increments)
      if (increment.key === key && increment.isAcknowledged)
        day.check(names.includes(name), 'nothing acknowledged is lost', `${name} is missing in counter ${key}`)
  }
  return null
}

async function namesOf({ counters }: Services, key: string): Promise<readonly string[]> {
  const names: string[] = []
  for (let after = 0; ;) {
    const rows = await counters.get(key).ask('names', after)
    if (rows.length === 0) return names
    names.push(...rows.map(({ value }) => value))
    after = rows.at(-1)!.key
  }
}
