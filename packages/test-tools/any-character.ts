import * as fc from 'fast-check'

/**
 * Any character, as long as any other in UTF-8, and halves of surrogate pairs: the `unit` of `fc.string`. Its own `'binary'`
 * takes 1.3 s of CPU when it is first asked for, in each thread, and of a hundred of its characters ninety-four take four bytes.
 */
export const anyCharacter: fc.Arbitrary<string> = fc
  .oneof(...[0x7f, 0x7ff, 0xffff, 0x10ffff].map((max) => fc.nat(max)), fc.integer({ min: 0xd800, max: 0xdfff }))
  .map((code) => String.fromCodePoint(code))

/** Lengths at which encoders change their ways. */
const LENGTHS = [0, 1, 3, 8, 16, 20, 23, 24, 31, 40, 61, 64, 65, 66, 201, 256, 5_001]

/** A text that was cut to a length, in the midst of an emoji. */
const cutText = fc
  .tuple(
    fc.constantFrom(...LENGTHS),
    fc.constantFrom('x', 'ü', '漢'),
    fc.constantFrom('\ud83d', '\ude00'),
    fc.boolean(),
  )
  .map(([length, letter, half, isFirst]) => (isFirst ? half + letter.repeat(length) : letter.repeat(length) + half))

/** Any string that there is, of all lengths that matter. */
export const anyText: fc.Arbitrary<string> = fc.oneof(
  { weight: 4, arbitrary: fc.string({ unit: anyCharacter, maxLength: 70 }) },
  { weight: 1, arbitrary: cutText },
)

/** Any name of a property, those among them that objects have from the start. */
export const anyKey: fc.Arbitrary<string> = fc.oneof(
  { weight: 4, arbitrary: anyText },
  { weight: 1, arbitrary: fc.constantFrom('__proto__', ...Object.getOwnPropertyNames(Object.prototype), 'prototype') },
)
