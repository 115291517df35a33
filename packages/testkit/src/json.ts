/**
 * Encodes a value as JSON. Maps and sets become lists, and big integers texts such as `5n`.
 *
 * @returns undefined for a value without JSON, such as undefined itself
 * @throws {TypeError} for a value that contains itself
 */
export function toJson(value: unknown): string | undefined {
  return JSON.stringify(value, (_name, inner: unknown) => {
    if (typeof inner === 'bigint') return `${inner}n`
    return inner instanceof Set || inner instanceof Map ? [...inner] : inner
  })
}

/**
 * Parses JSON. An integer whose digits a number would change becomes a bigint, so different integers stay different.
 *
 * @throws {SyntaxError}
 */
export function fromJson(text: string): unknown {
  // A number keeps 15 digits, and `JSON.parse` is faster without a reviver.
  if (!/\d{16}/.test(text)) return JSON.parse(text)
  return JSON.parse(text, (_name, value: unknown, context?: { readonly source?: string }) =>
    typeof value === 'number' ? exactNumber(value, context!.source!) : value,
  )
}

function exactNumber(number: number, digits: string): number | bigint {
  const isRounded = !Number.isSafeInteger(number) && /^-?\d+$/.test(digits) && String(number) !== digits
  return isRounded ? BigInt(digits) : number
}

/** The integer that the digits of a large number state, for ordering it among bigints. Its binary value may differ from that. */
export function asWritten(value: number | bigint): number | bigint {
  const size = Math.abs(Number(value))
  return size > Number.MAX_SAFE_INTEGER && size < 1e21 ? BigInt(String(value)) : value
}
