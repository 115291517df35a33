import { type Actor, actor } from '@troupe/core'
import { threaded, transfer } from '@troupe/core/threads'

export type Input = number | object

// A dynamic import, because this JavaScript module has no types.
const { task } = (await import(new URL('task.mjs', import.meta.url).href)) as { task(input: Input): Input }

export const worker: Actor<{ run: (input: Input) => Input }> = threaded(
  import.meta.url,
  actor('worker', () => ({
    run(input: Input) {
      const result = task(input)
      return result instanceof ArrayBuffer ? transfer(result) : result
    },
  })),
)
