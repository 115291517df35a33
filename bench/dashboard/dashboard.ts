import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import { serveConsole } from '@troupe/console'
import { type ActorSystem, actor, createSystem, protocol, type Ref } from '@troupe/core'
import { chromium } from 'playwright-core'
import { type Bench, median, type Report, type RunOptions } from '../bench.ts'

const ACTORS = 10_000
/** Messages per second to all of them. */
const MESSAGES = 1_000
/** The node stops measuring itself after this time without a viewer, in ms. */
const GONE_MS = 6_000
/** Limits: the share of a core for one viewer, and the size of the page in bytes of gzip. */
const MOST_CPU = 0.02
const MOST_BYTES = 100_000

/** Measures the CPU time that the dashboard costs its node, and how soon a browser shows it. */
export const dashboard: Bench = {
  name: 'dashboard',
  about:
    'CPU time of a node with 10,000 actors with and without a viewer of its dashboard, and the load time of the page',
  rounds: 5,
  async run({ rounds, quick }: RunOptions): Promise<Report> {
    const system = await createSystem({ name: 'viewed', log: false })
    const periodMs = quick ? 200 : 5_000
    const end = work(system)
    try {
      const without = await repeat(rounds, () => cpuOver(periodMs))
      const { url } = await serveConsole(system)
      const unseen: number[] = []
      const seen: number[] = []
      // Alternates, so that a slow moment of the machine affects both.
      for (let round = 0; round < rounds; round++) {
        unseen.push(await cpuOver(periodMs))
        const leave = await view(url)
        seen.push(await cpuOver(periodMs))
        await leave()
        // Waits until the node stops measuring itself.
        await sleep(quick ? 0 : GONE_MS)
      }
      const gzipBytes = await sizeOf(url)
      return report({ without, unseen, seen, gzipBytes, page: await paint(url, rounds) })
    } finally {
      end()
      await system.stop()
    }
  },
}

/** Starts the actors and sends them messages. @returns a function that ends that */
function work(system: ActorSystem): () => void {
  const Counter = protocol<{ add: (n: number) => void }>('counter')
  const counter = actor(Counter, () => {
    const total = { sum: 0 }
    return {
      add: (n) => {
        total.sum += n
      },
    }
  })
  const refs: readonly Ref<{ add: (n: number) => void }>[] = Array.from({ length: ACTORS }, () => system.spawn(counter))
  let next = 0
  const timer = setInterval(() => {
    for (let i = 0; i < MESSAGES / 10; i++) refs[next++ % ACTORS]!.tell('add', 1)
  }, 100)
  return () => clearInterval(timer)
}

async function repeat(times: number, measure: () => Promise<number>): Promise<readonly number[]> {
  const results: number[] = []
  for (let i = 0; i < times; i++) results.push(await measure())
  return results
}

/** Measures the share of a core that this process uses. */
async function cpuOver(periodMs: number): Promise<number> {
  const before = process.cpuUsage()
  const startMs = performance.now()
  await sleep(periodMs)
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1_000 / (performance.now() - startMs)
}

/** Reads the stream of the dashboard in another process. @returns a function that ends it */
async function view(url: string): Promise<() => Promise<void>> {
  const program = `for await (const _ of (await fetch(process.argv[1])).body) process.stdout.write('.')`
  const viewer = spawn(process.execPath, ['--input-type=module', '-e', program, `${url}/live`])
  viewer.stdout.resume()
  await once(viewer.stdout, 'data')
  return async () => {
    viewer.kill()
    await once(viewer, 'close')
  }
}

/** Returns the size of all files of the page, in bytes of gzip. */
async function sizeOf(url: string): Promise<number> {
  const seen = new Set<string>()
  const open = ['']
  let bytes = 0
  for (let path = open.pop(); path !== undefined; path = open.pop()) {
    if (seen.has(path)) continue
    seen.add(path)
    const text = await (await fetch(`${url}/${path}`)).text()
    bytes += gzipSync(text, { level: 9 }).length
    for (const [, next] of text.matchAll(/(?:href|src|from)\s*=?\s*["'](?:\.\/)?([\w-]+\.(?:js|css|svg))["']/g))
      open.push(next!)
  }
  return bytes
}

/** Times of the first paint and of the list of nodes, in ms since the navigation. */
interface Paint {
  readonly first: number
  readonly nodes: number
}

/** Script for the page: notes when the list of nodes appears. */
const NOTE_NODES = `
  new MutationObserver((_, observer) => {
    if (document.querySelector('tbody tr') === null) return
    window.shownMs = performance.now()
    observer.disconnect()
  }).observe(document, { childList: true, subtree: true })
`

/** @returns null if `CHROMIUM` is not set */
async function paint(url: string, rounds: number): Promise<Paint | null> {
  const { CHROMIUM } = process.env
  if (CHROMIUM === undefined) return null
  const browser = await chromium.launch({ executablePath: CHROMIUM, args: ['--no-sandbox', '--disable-dev-shm-usage'] })
  try {
    const paints: Paint[] = []
    for (let round = 0; round < rounds; round++) {
      // A new context has an empty cache.
      const context = await browser.newContext()
      const page = await context.newPage()
      await page.addInitScript({ content: NOTE_NODES })
      await page.goto(url)
      await page.locator('tbody tr').first().waitFor()
      const first = await page.evaluate("performance.getEntriesByName('first-contentful-paint')[0].startTime")
      paints.push({ first: Number(first), nodes: Number(await page.evaluate('shownMs')) })
      await context.close()
    }
    return { first: median(paints.map(({ first }) => first)), nodes: median(paints.map(({ nodes }) => nodes)) }
  } finally {
    await browser.close()
  }
}

interface Findings {
  readonly without: readonly number[]
  readonly unseen: readonly number[]
  readonly seen: readonly number[]
  readonly gzipBytes: number
  readonly page: Paint | null
}

function report({ without, unseen, seen, gzipBytes, page }: Findings): Report {
  const cpu = { 'no console': median(without), 'no viewer': median(unseen), 'one viewer': median(seen) }
  const cost = cpu['one viewer'] - cpu['no viewer']
  const percent = (share: number): string => `${(100 * share).toFixed(2)} %`
  const text = [
    `of a core, with ${ACTORS.toLocaleString('en')} actors and ${MESSAGES.toLocaleString('en')} messages a second:`,
    ...Object.entries(cpu).map(([name, share]) => `${name.padEnd(12)}${percent(share).padStart(8)}`),
    '',
    `the page has ${gzipBytes.toLocaleString('en')} bytes of gzip`,
    page === null
      ? 'set CHROMIUM to the path of a browser to see how soon the page is there'
      : `first paint after ${Math.round(page.first)} ms, the nodes after ${Math.round(page.nodes)} ms`,
  ].join('\n')
  const failures = [
    ...(cost > MOST_CPU ? [`a viewer costs ${percent(cost)} of a core, above ${percent(MOST_CPU)}`] : []),
    ...(gzipBytes > MOST_BYTES ? [`the page has more than ${MOST_BYTES.toLocaleString('en')} bytes of gzip`] : []),
  ]
  return { json: { cpu, cost, gzipBytes, page }, text, ...(failures.length > 0 && { failed: failures.join('; ') }) }
}
