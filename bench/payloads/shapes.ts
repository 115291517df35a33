/** The sizes of payloads, as bytes of their JSON. */
export const SIZES = { '10B': 10, '1kB': 1_000, '100kB': 100_000, '10MB': 10_000_000 } as const

export type Size = keyof typeof SIZES

const LATIN = ['green', 'tea', 'from', 'the', 'hills', 'of', 'Wellington']
const CYRILLIC = ['зелёный', 'чай', 'с', 'холмов', 'южного', 'берега', 'Байкала']
const JAPANESE = ['静岡県', 'の', '山', 'で', '育った', '新しい', 'お茶']

/** Each makes a payload of about so many bytes. */
const MAKERS = {
  /** Flat rows of numbers, booleans and codes. */
  rows: listOf((n) => ({
    id: n,
    symbol: ['AAPL', 'MSFT', 'NVDA'][n % 3],
    price: (n % 9_973) / 100,
    volume: (n * 7_919) % 100_000,
    openedAtMs: 1_900_000_000_000 + n,
    exchange: n % 40,
    isSettled: n % 2 === 0,
  })),
  /** Nested objects with texts, and one of three variants. 10 MB of them stay below the limit of objects for HTTP. */
  nested: listOf((n) => ({
    id: `event-${n}`,
    user: { name: wordsOf(LATIN, n, 2), email: `user-${n}@example.com`, roles: ['reader', n % 2 ? 'writer' : 'owner'] },
    action: [
      { type: 'move', x: n % 800, y: n % 600 },
      { type: 'say', room: n % 9, text: wordsOf(LATIN, n, 4) },
      { type: 'buy', sku: `tea-${n % 500}`, lines: [1, 2].map((count) => ({ count, cents: 450 * count })) },
    ][n % 3],
    comment: wordsOf(LATIN, n, 5),
    description: wordsOf(LATIN, n + 1, 60),
  })),
  /** Mostly long texts that never repeat. */
  ids: listOf((n) => ({ id: uuidOf(n), owner: uuidOf(n + 1), createdAt: new Date(1.9e12 + n).toISOString() })),
  cyrillic: listOf((n) => personOf(CYRILLIC, n)),
  japanese: listOf((n) => personOf(JAPANESE, n)),
  /** One string. */
  text: (bytes: number) => wordsOf(LATIN, 0, bytes / 4).slice(0, bytes),
  bytes: (bytes: number) => Uint8Array.from({ length: bytes }, (_, i) => i * 31),
} as const

export type Shape = keyof typeof MAKERS

export const SHAPES = Object.keys(MAKERS) as Shape[]

/** Names a payload, as `nested 1kB`. */
export type PayloadKey = `${Shape} ${Size}`

let last: { readonly key: PayloadKey; readonly payload: unknown } | null = null

export function payloadOf(key: PayloadKey): unknown {
  const [shape, size] = key.split(' ') as [Shape, Size]
  if (last?.key === key) return last.payload
  const made = MAKERS[shape](SIZES[size])
  // Real data has flat strings, and not the trees of concatenations.
  last = { key, payload: made instanceof Uint8Array ? made : JSON.parse(JSON.stringify(made)) }
  return last.payload
}

/** A payload that is too small for an item has only its first field. */
function listOf(itemOf: (n: number) => object): (bytes: number) => unknown {
  const itemBytes = Buffer.byteLength(JSON.stringify(itemOf(1_000)))
  return (bytes) =>
    bytes < itemBytes
      ? Object.fromEntries(Object.entries(itemOf(1)).slice(0, 1))
      : Array.from({ length: Math.round(bytes / itemBytes) }, (_, n) => itemOf(n))
}

function personOf(words: readonly string[], n: number): object {
  return { name: wordsOf(words, n, 1), city: wordsOf(words, n + 3, 2), about: wordsOf(words, n, 12), age: n % 90 }
}

function wordsOf(words: readonly string[], first: number, count: number): string {
  return Array.from({ length: count }, (_, i) => words[(first + i) % words.length]).join(' ')
}

function uuidOf(n: number): string {
  const digits = [1, 3, 5, 7]
    .map((k) => (Math.imul(n + k, 0x9e3779b1 * k) >>> 0).toString(16).padStart(8, '0'))
    .join('')
  return digits.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}
