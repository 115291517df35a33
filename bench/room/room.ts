import { type ChildProcess, fork } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Bench, type Report, type RunOptions, rotated, rowsOf, rowsReport } from '../bench.ts'
import { bundle } from '../bundle.ts'
import type { Command, Figures, Kind } from './protocol.ts'

const KINDS: readonly Kind[] = ['bare', 'troupe']
const MAX_RATIO = 2
/** The lines of one round. Each page confirms once in so many lines, so every round includes that cost. */
const LINES = 64
const JOIN_MS = 120_000

/** Measures the CPU time in which a server sends one line to all pages of a room. */
export const room: Bench = {
  name: 'room',
  about: 'CPU time to stream a line to 5,000 pages of one entity, beside a broadcast over bare WebSockets',
  rounds: 3,
  extra: { pages: /^[1-9]\d*$/ },
  async run({ rounds, quick, extra }: RunOptions): Promise<Report> {
    const count = Number(extra.pages ?? (quick ? 20 : 5_000))
    const server = await bundle('room/server-main.ts')
    const pages = await bundle('room/pages-main.ts')
    const rooms = KINDS.map((kind) => new Room(kind, join(server.dir, 'server-main.js')))
    try {
      const joinMs: number[] = []
      for (const each of rooms) joinMs.push(await each.fill(join(pages.dir, 'pages-main.js'), count))
      const timesMs = new Map<Room, number[]>(rooms.map((each) => [each, []]))
      // The first round warms up, and does not count.
      for (let round = 0; round <= rounds; round++)
        for (const each of rotated(rooms, round)) {
          const lineMs = await each.say(quick ? 2 : round === 0 ? LINES / 4 : LINES)
          if (round > 0) timesMs.get(each)!.push(lineMs)
        }
      const rows = rowsOf(['bare ws', 'entity'], [...timesMs.values()])
      const { json, text } = rowsReport('ms', rows)
      const joined = `${count} pages; CPU time to let them join: ${joinMs.map((ms) => `${ms.toFixed(0)} ms`).join(' and ')}`
      const report = { json: { ...json, pages: count, joinMs }, text: `${text}\n\n${joined}` }
      const isSlow = !quick && rows[1]!.ratio > MAX_RATIO
      return isSlow ? { ...report, failed: `more than ${MAX_RATIO} times bare sockets` } : report
    } finally {
      for (const each of rooms) each.close()
      server.remove()
      pages.remove()
    }
  },
}

/** A server, and the process of its pages. */
class Room {
  readonly #kind: Kind
  readonly #program: string
  readonly #children: ChildProcess[] = []

  constructor(kind: Kind, program: string) {
    this.#kind = kind
    this.#program = program
  }

  /** Starts the server, and connects its pages. @returns the CPU time of the server for that, in ms */
  async fill(program: string, count: number): Promise<number> {
    const address = await this.#start(this.#program, [])
    const before = await this.#figures()
    await this.#start(program, [String(address), String(count)])
    for (const untilMs = performance.now() + JOIN_MS; performance.now() < untilMs; await sleep(100)) {
      const { pages, cpuMs } = await this.#figures()
      if (pages === count) return cpuMs - before.cpuMs
    }
    throw new Error(`not all ${count} pages have joined the ${this.#kind} server`)
  }

  /** Sends each line when all pages have the previous one, so that no frame has two. @returns the CPU time per line, in ms */
  async say(lines: number): Promise<number> {
    const [server, pages] = this.#children
    const before = await this.#figures()
    for (let i = 0; i < lines; i++) {
      server!.send('say' satisfies Command)
      await messageOf(pages!)
    }
    return ((await this.#figures()).cpuMs - before.cpuMs) / lines
  }

  close(): void {
    for (const child of this.#children) if (child.connected) child.disconnect()
  }

  #start(program: string, args: readonly string[]): Promise<unknown> {
    const child = fork(program, [this.#kind, ...args], { execArgv: [] })
    this.#children.push(child)
    return messageOf(child)
  }

  #figures(): Promise<Figures> {
    const server = this.#children[0]!
    server.send('figures' satisfies Command)
    return messageOf(server) as Promise<Figures>
  }
}

function messageOf(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const exited = (status: number | null): void => reject(new Error(`a process of the bench ended with ${status}`))
    child.once('exit', exited)
    child.once('message', (message) => {
      child.off('exit', exited)
      resolve(message)
    })
  })
}
