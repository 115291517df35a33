import { toError } from '@troupe/core/internal/kernel'
import { defects } from '@troupe/core/internal/operations'
import { DEFAULT_DISK_MODEL } from '../simulation/disk/disk-model.ts'
import type { SimulatedNode } from '../simulation/simulated-node.ts'
import { World } from '../simulation/world.ts'
import type { DrillOptions } from './drill-options.ts'
import { Instance } from './instance.ts'
import { WorkLog } from './work-log.ts'

const PROBE_EVERY_MS = 1_000
/** Probes would otherwise take much of the real time of a quiet hour. */
const QUIET_PROBE_EVERY_MS = 10_000
/** The default of `restartMs`: a platform schedules a container and attaches its disk, and Node loads the program. */
const RESTART_MS = 10_000
/** A process is killed this long after it was told to stop, as in the manual's file for Kubernetes. */
const GRACE_MS = 75_000
const DISK_BYTES = 1e12

interface Slot<App> {
  /** Null while the program is down or starting. */
  instance: Instance<App> | null
  /** Its latest process. */
  process: { readonly node: SimulatedNode; stopAtMs: number } | null
  /** The error with which its latest start has failed. */
  error: Error | null
  isDiskFull: boolean
  /** Whether it is stopping permanently. The platform does not wait for it to be ready. */
  isRetiring: boolean
}

/** Runs the nodes of a drill as Kubernetes or systemd would. It sees only readiness, liveness and exits. */
export class Platform<App> {
  readonly world: World
  readonly work: WorkLog
  readonly restartMs: number
  /** The defects that any node has found since the start. */
  readonly defects: string[] = []
  /** The bytes that each node has sent to the others. */
  readonly sentBytes: Map<string, number> = new Map()
  isQuiet = false
  /** Describes the first process that a stop has killed. */
  killed: string | null = null
  readonly #options: DrillOptions<App>
  readonly #slots = new Map<string, Slot<App>>()
  #added = 0

  constructor(options: DrillOptions<App>) {
    this.#options = options
    this.restartMs = options.restartMs ?? RESTART_MS
    this.world = new World({
      seed: options.seed ?? 1,
      // A random order of actors would change the latencies.
      mode: 'fifo',
      restartMs: this.restartMs,
      observe: ({ kind, from, sizeBytes }) => {
        if (kind === 'sent') this.sentBytes.set(from, (this.sentBytes.get(from) ?? 0) + sizeBytes)
      },
    })
    this.work = new WorkLog(this.world)
    this.#probe()
  }

  /** The machines, from the oldest. */
  get names(): readonly string[] {
    return [...this.#slots.keys()]
  }

  get ready(): readonly Instance<App>[] {
    return [...this.#slots.values()].flatMap(({ instance }) => (instance?.isReady ? [instance] : []))
  }

  get areAllReady(): boolean {
    return [...this.#slots.values()].every(({ instance, isRetiring }) => isRetiring || instance?.isReady)
  }

  /** The error of a program that has failed to start. */
  get startError(): Error | undefined {
    return [...this.#slots.values()].find(({ error }) => error !== null)?.error ?? undefined
  }

  whyNotReady(): string {
    const unready = [...this.#slots].filter(([, { instance, isRetiring }]) => !isRetiring && !instance?.isReady)
    const reasons = unready.map(([name, { instance, error }]) => {
      if (error !== null) return `${name} fails to start (${error.message})`
      if (instance === null) return `${name} has not finished its start`
      return `${name} is not ready (${instance.whyNotReady || 'it answers no probe'})`
    })
    return reasons.join('; ')
  }

  /** Adds a machine with a new name and an empty disk, which is down. @returns its name */
  add(): string {
    const name = `n${++this.#added}`
    const slot: Slot<App> = { instance: null, process: null, error: null, isDiskFull: false, isRetiring: false }
    this.#slots.set(name, slot)
    this.world.add(name, (node) => this.#run(slot, node))
    return name
  }

  /** Stops a node, and throws its disk away. Resolves when that is done. */
  async retire(name: string): Promise<void> {
    this.#slots.get(name)!.isRetiring = true
    await this.stop(name)
    this.#slots.delete(name)
    this.world.retire(name)
  }

  start(name: string, version?: string): void {
    void this.world.boot(name, version)
  }

  /** Stops a node with SIGTERM. Resolves when the process has ended. */
  async stop(name: string): Promise<void> {
    const { world } = this
    const { process, instance } = this.#slots.get(name)!
    if (process !== null) process.stopAtMs = world.nowMs
    if (instance?.hasExited === false && !world.handlesTerminate(name))
      this.killed ??= `SIGTERM kills ${name}, which has no handler for it; remove "stopOnSignals" from createSystem, or include SIGTERM`

    await Promise.race([world.terminate(name), world.sleep(GRACE_MS)])
    if (world.nodes.has(name))
      this.killed ??= `${name} is killed, because it has not stopped within ${GRACE_MS / 1_000} s; shorten its stop`
    this.kill(name)
  }

  kill(name: string): void {
    this.world.crash(name)
    close(this.#slots.get(name)!)
  }

  setDiskFull(name: string, isFull: boolean): void {
    this.#slots.get(name)!.isDiskFull = isFull
    this.world.setDisk(name, { capacityBytes: isFull ? 0 : DEFAULT_DISK_MODEL.capacityBytes })
  }

  /** Applies or lifts the option `bytesPerSecond`. */
  setLinksLimited(isLimited: boolean): void {
    const { bytesPerSecond } = this.#options
    if (bytesPerSecond !== undefined) this.world.network.setModel(isLimited ? { bytesPerSecond } : {})
  }

  async #run(slot: Slot<App>, node: SimulatedNode): Promise<void> {
    close(slot)
    slot.process = { node, stopAtMs: Number.POSITIVE_INFINITY }
    // A store watches the free space of a real disk. The disks of other simulations do not report it.
    node.disk.room = async () => ({ freeBytes: slot.isDiskFull ? 0 : DISK_BYTES, totalBytes: DISK_BYTES })
    try {
      const app = await this.#options.start(node, this.work.meterOf(slot.process))
      slot.instance = new Instance(this.world, node, app, this.#options.isReady)
      slot.error = null
      node.system.extension(defects).report = (defect) => void this.defects.push(defect)
    } catch (thrown) {
      slot.error = toError(thrown)
      node.exit(slot.error.message)
    }
  }

  #probe(): void {
    this.world.at(this.world.nowMs + (this.isQuiet ? QUIET_PROBE_EVERY_MS : PROBE_EVERY_MS), () => this.#probe())
    for (const slot of this.#slots.values()) {
      const { instance } = slot
      if (instance === null) continue
      if (instance.hasExited || !instance.isLive) {
        instance.node.exit('it is not live')
        close(slot)
      } else instance.probe()
    }
  }
}

function close<App>(slot: Slot<App>): void {
  slot.instance?.close()
  slot.instance = null
}
