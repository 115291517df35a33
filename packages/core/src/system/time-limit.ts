import type { ActorSystem } from './actor-system.ts'

/** Settles as `work` does, or as `onLate` does after `ms`. The work is not cancelled. */
export async function within<T, L>(
  system: ActorSystem,
  ms: number,
  work: T | Promise<T>,
  onLate: () => L,
): Promise<T | L> {
  let timer: { cancel(): void } | undefined
  const late = new Promise<void>((resolve) => {
    timer = system.after(ms, resolve)
  })
  try {
    return await Promise.race([work, late.then(onLate)])
  } finally {
    timer?.cancel()
  }
}
