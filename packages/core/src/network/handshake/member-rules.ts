/** The fields of a hello that describe a member. */
interface Announced {
  readonly rules?: string
  readonly anyMinMembers?: true
}

const MIN_MEMBERS = /minMembers \d+$/

/** The settings that all members must have in common, which they compare as a text when they connect. */
export class MemberRules {
  readonly #text: string | null
  readonly #anyMinMembers: boolean

  /** @param text null for a node that is no member */
  constructor(text: string | null, anyMinMembers: boolean) {
    this.#text = text
    this.#anyMinMembers = anyMinMembers
  }

  get announced(): Announced {
    if (this.#text === null) return {}
    return { rules: this.#text, ...(this.#anyMinMembers && { anyMinMembers: true }) }
  }

  /** The entries in which two members differ; null if they can share a cluster. */
  conflictWith({ rules, anyMinMembers }: Announced): { readonly own: string; readonly other: string } | null {
    if (this.#text === null || rules === undefined) return null
    const compared = (text: string): string =>
      this.#anyMinMembers || anyMinMembers ? text.replace(MIN_MEMBERS, '') : text
    const own = compared(this.#text)
    const other = compared(rules)
    return own === other ? null : { own: differing(own, other), other: differing(other, own) }
  }
}

/** The entries of a list of rules that `others` lacks, or the whole list if there are none. */
function differing(rules: string, others: string): string {
  const shared = new Set(others.split(', '))
  const entries = rules.split(', ').filter((rule) => !shared.has(rule))
  return entries.length === 0 ? rules : entries.join(', ')
}
