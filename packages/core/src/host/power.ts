/**
 * `base ** exponent`, with the same bits on every release of Node. V8 has changed how the operator rounds, and
 * one bit in a message or a delay changes the hash of a simulated run. `Math.exp` and `Math.log` agree, which power.test.ts checks.
 *
 * @param base not negative, unless the exponent is a whole number of 0 or more
 */
export function power(base: number, exponent: number): number {
  if (!Number.isInteger(exponent) || exponent < 0) return Math.exp(exponent * Math.log(base))
  // Multiplication keeps whole results exact.
  let result = 1
  let square = base
  for (let rest = exponent; rest > 0; rest = Math.floor(rest / 2)) {
    if (rest % 2 === 1) result *= square
    square *= square
  }
  return result
}
