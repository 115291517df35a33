/** The memory of a process, and the limits at which it is ended. */
export interface Memory {
  /** The objects that survived the last full garbage collection, and the limit of the heap. Null if the host does not report them. */
  readonly heap: MemoryUse | null
  /** The resident size, and the limit of the container or else the memory of the machine. Null if it cannot be read. */
  readonly resident: MemoryUse | null
}

export interface MemoryUse {
  readonly usedBytes: number
  readonly limitBytes: number
}

/** The parts of Node's `process` that are used. */
interface MeasuredProcess {
  readonly execArgv: readonly string[]
  readonly env: { readonly NODE_OPTIONS?: string | undefined }
  readonly memoryUsage: { rss(): number }
  constrainedMemory?(): number | undefined
  getBuiltinModule(name: 'node:os'): { totalmem(): number }
  getBuiltinModule(name: 'node:v8'): V8
  getBuiltinModule(name: 'node:perf_hooks'): PerformanceHooks
}

interface V8 {
  getHeapStatistics(): { readonly heap_size_limit: number }
  getHeapSpaceStatistics(): readonly { readonly space_name: string; readonly space_used_size: number }[]
}

interface Collections {
  getEntries(): readonly { readonly detail: { readonly kind: number } }[]
}

interface PerformanceHooks {
  readonly constants: { readonly NODE_PERFORMANCE_GC_MAJOR: number }
  readonly PerformanceObserver: {
    readonly supportedEntryTypes?: readonly string[]
    new (listener: (collections: Collections) => void): { observe(options: { readonly type: 'gc' }): void }
  }
}

const MIB = 1024 * 1024
/** V8 counts the young generation in its limit, but long-lived objects cannot use it. It has at most this share of a default heap. */
const YOUNG_SHARE = 1 / 16

let ofThisProcess: ProcessMemory | null = null

/** Measures the memory of this process; null in browsers. */
export function hostMemory(): (() => Memory) | null {
  const { process } = globalThis as { process?: Partial<MeasuredProcess> }
  if (typeof process?.getBuiltinModule !== 'function') return null
  return () => {
    ofThisProcess ??= new ProcessMemory(process as MeasuredProcess)
    return ofThisProcess.read()
  }
}

class ProcessMemory {
  readonly #process: MeasuredProcess
  readonly #limitBytes: number
  #heap: MemoryUse | null = null

  constructor(process: MeasuredProcess) {
    this.#process = process
    // Without a container the constraint is 0, undefined or huge, depending on the version of Node.
    const containerBytes = process.constrainedMemory?.() || Number.POSITIVE_INFINITY
    this.#limitBytes = Math.min(containerBytes, process.getBuiltinModule('node:os').totalmem())
    this.#watchHeap()
  }

  read(): Memory {
    return { heap: this.#heap, resident: this.#resident() }
  }

  #resident(): MemoryUse | null {
    try {
      return { usedBytes: this.#process.memoryUsage.rss(), limitBytes: this.#limitBytes }
    } catch {
      // Linux reports the size in /proc, which a chroot may lack. The call also fails while no file descriptor is free.
      return null
    }
  }

  /** Between full collections, garbage may fill half of the free heap. So only the size after one says how much is left. */
  #watchHeap(): void {
    const { PerformanceObserver, constants } = this.#process.getBuiltinModule('node:perf_hooks')
    if (PerformanceObserver.supportedEntryTypes?.includes('gc') !== true) return
    const v8 = this.#process.getBuiltinModule('node:v8')
    const flags = [this.#process.env.NODE_OPTIONS, ...this.#process.execArgv].join(' ')
    const limitBytes = heapLimitOf(flags, v8.getHeapStatistics().heap_size_limit)
    const measure = (): void => {
      const old = v8.getHeapSpaceStatistics().filter(({ space_name }) => !space_name.startsWith('new_'))
      this.#heap = { usedBytes: old.reduce((sum, space) => sum + space.space_used_size, 0), limitBytes }
    }
    measure()
    new PerformanceObserver((collections) => {
      if (collections.getEntries().some(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR)) measure()
    }).observe({ type: 'gc' })
  }
}

/** The limit of the old generation. @param flags those of Node, of which the last one wins @param totalBytes V8's limit */
export function heapLimitOf(flags: string, totalBytes: number): number {
  const mib = Number([...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0)
  // A worker thread inherits the flags, but may have a lower limit.
  return mib > 0 && mib * MIB < totalBytes ? mib * MIB : Math.floor(totalBytes * (1 - YOUNG_SHARE))
}
