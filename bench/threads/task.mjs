/** The task of all pools: it returns a buffer or an object as it came, and computes for as many ms as a number says. */
export function task(input) {
  if (typeof input !== 'number') return input
  if (input > 0) for (const endMs = performance.now() + input; performance.now() < endMs;);
  return input
}
