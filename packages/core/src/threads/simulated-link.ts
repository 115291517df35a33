import type { AnyActor } from '../kernel/actor/context.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import { Ring } from '../kernel/dispatch/ring.ts'
import type { OpenTelemetryApi } from '../operations/open-telemetry.ts'
import type { StartLink } from './link.ts'
import type { FromThread } from './messages.ts'
import type { Moved } from './payloads.ts'
import { Server } from './server.ts'

/** Runs the thread's side in this thread, on the runtime of the proxy `cell`. */
export function simulatedLink(cell: Cell, definition: AnyActor, api: OpenTelemetryApi | undefined): StartLink {
  const { clock, scheduler, ids } = cell.host.runtime
  const random = cell.host.runtime.random.stream(`${cell.place}/thread#${cell.restarts}`)
  const nowMs = (): number => clock.now()
  return (progress, listener) => {
    const inbox = new Ring<FromThread>()
    let isRunning = true
    const poll = (): boolean => {
      if (inbox.size === 0) return false
      listener.received(inbox.shift()!)
      return true
    }
    const server = new Server(definition, api, {
      progress,
      runtime: { clock, scheduler, ids, random },
      nowMs,
      post(message, moved) {
        if (!isRunning) return
        inbox.push(cloned(message, moved))
        scheduler.defer(poll)
      },
      exit(status) {
        isRunning = false
        scheduler.defer(() => listener.exited(status, null))
      },
    })
    return {
      nowMs,
      poll,
      post(message, moved) {
        const clone = cloned(message, moved)
        scheduler.defer(() => {
          if (isRunning) server.received(clone)
        })
      },
      terminate() {
        isRunning = false
        server.kill()
      },
    }
  }
}

function cloned<T>(message: T, moved: Moved = []): T {
  return structuredClone(message, { transfer: [...moved] })
}
