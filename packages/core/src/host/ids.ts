import { customRandom } from 'nanoid'
import type { Random } from './random.ts'

/** Makes random identities. An id costs about 250 ns: use one per node and start, never one per message. */
export interface Ids {
  /** 21 characters of A-Z, a-z, 0-9, _ and -; 126 random bits. */
  next(): string
}

/** The id for these bytes, in the format of `Ids`. Equal bytes give equal ids. */
export function idOf(bytes: Uint8Array): string {
  let id = ''
  for (let i = 0; i < ID_LENGTH; i++) id += ALPHABET[bytes[i]! & 63]
  return id
}

const ID_LENGTH = 21
/** The order is part of the wire protocol, as a node checks the uid of a client against its key. That of nanoid changes between releases. */
const ALPHABET = 'useandom-26T198340PX75pxJACKVERYMINDBUSHWOLF_GQZbfghjklqvwyzrict'

/** Makes ids with nanoid from `random`, so that runs with equal seeds have equal ids. */
export function nanoidFrom(random: Random): Ids {
  const bytes = (count: number): Uint8Array => {
    const out = new Uint8Array(count)
    for (let i = 0; i < count; i += 4) {
      const word = random.next()
      for (let j = 0; j < 4 && i + j < count; j++) out[i + j] = word >>> (8 * j)
    }
    return out
  }
  return { next: customRandom(ALPHABET, ID_LENGTH, bytes) }
}
