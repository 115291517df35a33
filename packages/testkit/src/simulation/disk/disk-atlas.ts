import { InvalidOptionError } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'

/** Options of {@link DiskAtlas}. */
export interface DiskAtlasOptions {
  /** The nodes whose disks hold copies of the same data. */
  readonly nodes: readonly string[]
  /** Number of nodes that always keep an undamaged copy. Default: a majority. */
  readonly keepGood?: number
  /**
   * The unit that counts as one copy. `node`: the whole disk, so that only a minority of the nodes is ever damaged.
   * `file` and `page`: the file of the same name, or the same page of it, on each disk. These find more faults at once,
   * but are correct only if the files have the same content on each disk. That is not so for logs that each node
   * truncates and writes by itself. Default `node`.
   */
  readonly unit?: 'node' | 'file' | 'page'
}

/**
 * Tracks the damaged data on the disks of a cluster, so that no fault destroys the last copy that a majority needs. So
 * an acknowledged write that is lost was lost by the code under test. Faults that the code notices at once, such as a
 * failed sync, need no permission of the atlas.
 */
export class DiskAtlas {
  readonly #nodes: readonly string[]
  readonly #maxDamaged: number
  /** The unit that counts as one copy. */
  readonly unit: 'node' | 'file' | 'page'
  /** Damaged pages as `file/page`, by unit and node. */
  readonly #damaged = new Map<string, Map<string, Set<string>>>()
  readonly #lost = new Set<string>()

  /** @throws {UnknownOptionError | InvalidOptionError} */
  constructor(options: DiskAtlasOptions) {
    const required = { nodes: isNames }
    requireOptions('DiskAtlas', options, required, {
      keepGood: is.integer(1, Math.max(1, options?.nodes?.length ?? 1)),
      unit: is.oneOf('node', 'file', 'page'),
    })
    this.#nodes = [...options.nodes]
    this.#maxDamaged = this.#nodes.length - (options.keepGood ?? Math.floor(this.#nodes.length / 2) + 1)
    this.unit = options.unit ?? 'node'
  }

  /**
   * Requests permission to damage pages of a file on one node: all of them or none. If granted, they count as damaged.
   *
   * @throws {InvalidOptionError} for a node that is not part of the cluster
   */
  claim(node: string, file: string, pages: readonly number[]): boolean {
    this.#check('claim', node)
    const units = new Set(pages.map((page) => this.#unitOf(file, page)))
    for (const unit of units) if (this.#others(node, unit) >= this.#maxDamaged) return false
    for (const page of pages) {
      const unit = this.#unitOf(file, page)
      this.#damaged.getOrInsert(unit, new Map()).getOrInsert(node, new Set()).add(`${file}/${page}`)
    }
    return true
  }

  /** Reports that a page no longer holds damaged data. */
  release(node: string, file: string, page: number): void {
    const unit = this.#unitOf(file, page)
    const byNode = this.#damaged.get(unit)
    const damaged = byNode?.get(node)
    damaged?.delete(`${file}/${page}`)
    if (damaged?.size === 0) byNode?.delete(node)
    if (byNode?.size === 0) this.#damaged.delete(unit)
  }

  /** Whether the whole disk of a node may be lost. */
  mayLose(node: string): boolean {
    this.#check('mayLose', node)
    if (this.#maxDamaged === 0) return false
    return ['', ...this.#damaged.keys()].every((unit) => this.#others(node, unit) < this.#maxDamaged)
  }

  /**
   * Reports that the whole disk of a node is lost, whether permitted or not. It counts as damaged until {@link
   * restored}.
   */
  lose(node: string): void {
    this.#check('lose', node)
    this.#lost.add(node)
  }

  /** Reports that the code under test has restored the data of a lost disk. */
  restored(node: string): void {
    this.#lost.delete(node)
  }

  /** Returns the nodes on which a page is damaged, in the order of the cluster. */
  damagedOn(file: string, page: number): string[] {
    const byNode = this.#damaged.get(this.#unitOf(file, page))
    return this.#nodes.filter((node) => this.#lost.has(node) || byNode?.has(node) === true)
  }

  /** Counts the other nodes on which the unit is damaged. */
  #others(node: string, unit: string): number {
    const byNode = this.#damaged.get(unit)
    return this.#nodes.filter((other) => other !== node && (this.#lost.has(other) || byNode?.has(other) === true))
      .length
  }

  #unitOf(file: string, page: number): string {
    return this.unit === 'node' ? 'node' : this.unit === 'file' ? file : `${file}/${page}`
  }

  #check(where: string, node: string): void {
    if (!this.#nodes.includes(node))
      throw new InvalidOptionError(`atlas.${where}`, 'node', `one of ${this.#nodes.join(', ')}`, node)
  }
}

function isNames(value: unknown): string | null {
  return Array.isArray(value) && value.length > 0 ? null : 'a list of at least one name'
}
