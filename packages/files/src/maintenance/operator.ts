import { type Protocol, protocol } from '@troupe/core'

/** Adds storage nodes and takes them away, for the process that has started them. */
export interface Operator {
  /** Begins to move all that a node has to the others. Then it ends. */
  drain: (node: string) => Refusal | null
  /** Adds a node, and drains another one, which may be gone permanently. Answers with the name of the new one. */
  replace: (node: string) => string | Refusal
  $drained: (node: string) => void
  $failed: (error: Error) => void
}

/** Why a request is not carried out. */
export interface Refusal {
  readonly code: 'NOT_FOUND' | 'BAD_REQUEST'
  readonly message: string
  readonly advice: string
}

export const Operator: Protocol<Operator> = protocol<Operator>('file-system.operator')
