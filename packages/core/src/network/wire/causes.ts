/** The error of a failed ask and its causes, as they travel between members and threads: JSON of their texts, without stacks. */

import { textsOf } from '../../host/errors.ts'
import { causesOf } from '../../kernel/ask/ask-failure.ts'

const MAX_ERRORS = 8
/** In characters. */
const MAX_TEXT = 1_000

/** @returns null for an error without a cause, because the other fields of a failure describe that */
export function packCauses(error: unknown): string | null {
  const chain = [...new Set(causesOf(error))].slice(0, MAX_ERRORS)
  if (chain.length < 2) return null
  return JSON.stringify(chain.map(textsOf), (_, value) =>
    typeof value === 'string' ? value.slice(0, MAX_TEXT) : value,
  )
}

/** @returns the options of the error that wraps the chain; undefined without a valid chain */
export function unpackCauses(packed: string | undefined): ErrorOptions | undefined {
  let options: ErrorOptions | undefined
  for (const fields of parsed(packed).slice(0, MAX_ERRORS).reverse()) {
    const { message, name, code } = textsOf(fields)
    // The frames of this node would mislead.
    const stack = `${name}: ${message}`
    options = { cause: Object.assign(new Error(message, options), { name, stack }, code === null ? {} : { code }) }
  }
  return options
}

function parsed(packed: string | undefined): readonly unknown[] {
  if (packed === undefined) return []
  try {
    const chain: unknown = JSON.parse(packed)
    return Array.isArray(chain) ? chain : []
  } catch {
    // The ask still fails with its own message.
    return []
  }
}
