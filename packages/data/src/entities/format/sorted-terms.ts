/*
 * The terms of sorted indexes. A term is the name of an index followed by values, and terms compare like their values: booleans
 * before numbers before strings, and arrays element by element. No encoded value is a prefix of another.
 */

/** A value by which entities can be listed. A string has at most 256 characters. */
export type IndexValue = string | number | boolean

/** The first character of these terms, and of their rows. Other terms start with the length of a name, which is smaller. */
export const SORTED = 'o'
/** Ends a term. It is smaller than each tag, so a shorter array sorts first. */
const END = '\0'
const TAGS = { boolean: '\x01', number: '\x02', string: '\x03' } as const

const bits = /* @__PURE__ */ new DataView(new ArrayBuffer(8))

/** The prefix of all terms that start with these values. */
export function sortedPrefix(name: string, values: readonly IndexValue[]): string {
  return SORTED + String.fromCharCode(name.length) + name + values.map(encodedValue).join('')
}

export function sortedTerm(name: string, values: readonly IndexValue[]): string {
  return sortedPrefix(name, values) + END
}

export function encodedValue(value: IndexValue): string {
  if (typeof value === 'string') return `${stringPrefix(value)}\0\0`
  return tagOf(value) + (typeof value === 'number' ? encodedNumber(value) : Number(value))
}

/** The prefix of all encoded values of the same type. */
export function tagOf(value: IndexValue): string {
  return TAGS[typeof value as keyof typeof TAGS]
}

/** The prefix of all encoded strings that start with `text`. */
export function stringPrefix(text: string): string {
  return TAGS.string + text.replaceAll('\0', '\0\x01')
}

/** The bits of IEEE 754 in hexadecimal. They sort like the numbers once the sign is flipped, and all bits of a negative number. */
function encodedNumber(number: number): string {
  // The sum turns -0 into 0.
  bits.setFloat64(0, number + 0)
  const high = number < 0 ? ~bits.getUint32(0) : bits.getUint32(0) ^ 0x80000000
  const low = number < 0 ? ~bits.getUint32(4) : bits.getUint32(4)
  return hex(high) + hex(low)
}

function hex(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0')
}
