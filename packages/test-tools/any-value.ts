import * as fc from 'fast-check'
import { anyKey } from './any-character.ts'

/** Values of every kind that has a CBOR form, with `leaf` in arrays, objects, maps and sets, and by itself. */
export function anyValue(leaf: fc.Arbitrary<unknown>): fc.Arbitrary<unknown> {
  return fc.letrec<{ any: unknown }>((tie) => ({
    any: fc.oneof(
      { maxDepth: 4 },
      leaf,
      fc.array(tie('any'), { maxLength: 30 }),
      fc.dictionary(anyKey, tie('any'), { noNullPrototype: true }),
      fc.array(fc.tuple(leaf, tie('any'))).map((entries) => new Map(entries)),
      fc.array(leaf).map((items) => new Set(items)),
    ),
  })).any
}
