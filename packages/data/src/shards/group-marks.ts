/** An entry in the list of a cluster's replica groups. Marks are only added, so two lists merge by union. */
export interface GroupMark {
  readonly group: string
  /** The id of a history with writes, or of a restore that is to bring one. */
  readonly id: string
  /** `deleted` overrides `listed`. */
  readonly state: 'listed' | 'deleted'
}

/** The name of a type has no colon. */
const PREFIX = 'group:'

/** The name of a group among those of types, as in `omit`. */
export function groupLabel(group: string): string {
  return PREFIX + group
}

/** @returns null for the name of a type */
export function groupNamed(label: string): string | null {
  return label.startsWith(PREFIX) ? label.slice(PREFIX.length) : null
}

export function keyOfMark({ group, id, state }: GroupMark): string {
  return `${group} ${state} ${id}`
}
