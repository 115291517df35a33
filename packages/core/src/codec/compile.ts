let mayCompile = true
let compiled = 0

/**
 * Runs generated code. Its source must have no text that comes from data: pass such texts as `names`.
 *
 * @param names the variables that the code can read
 * @returns the result of the code; null if the host forbids code from strings
 */
export function compile<T>(source: string, names: Readonly<Record<string, unknown>>): T | null {
  if (!mayCompile) return null
  try {
    // Functions with the same source would share what the engine learns about them.
    return new Function(...Object.keys(names), `'use strict' // ${++compiled}\n${source}`)(...Object.values(names))
  } catch (error) {
    // Hardened hosts throw other errors than the `EvalError` of the standard.
    if (error instanceof SyntaxError) throw error
    mayCompile = false
    return null
  }
}
