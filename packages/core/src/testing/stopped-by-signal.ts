/**
 * A node in its own process that stops at signals. Arguments: how long its handler takes after that, in ms, or `forever`;
 * the time limit of the stop, in ms; and `stopOnSignals` or `default`.
 */

import { createSystem } from '../create-system.ts'
import { actor } from '../kernel/actor/actor.ts'

const handlerMs = process.argv[2] === 'forever' ? null : Number(process.argv[2])
const say = (what: string): void => void process.send?.(what)

const worker = actor('worker', (ctx) => {
  ctx.onStop(() => say('clean-up ran'))
  return {
    work: async () => {
      say('handler began')
      await new Promise<void>((resolve) => {
        if (handlerMs !== null) ctx.signal.addEventListener('abort', () => setTimeout(resolve, handlerMs))
      })
      say('handler ended')
    },
  }
})

const stopTimeoutMs = Number(process.argv[3])
const signals = process.argv[4] === 'default' ? {} : { stopOnSignals: true }
const system = await createSystem({ name: 'child', log: false, stopTimeoutMs, ...signals })
system.events.subscribe(({ type }) => type === 'actor-killed' && say(type))
system.onStop('connections-closed', 'say', () => say('stopped'))
system.spawn(worker).tell('work')
// Keeps the process alive, unless the signal ends it.
setInterval(() => {}, 1_000)
