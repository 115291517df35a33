/** A member of a cluster in a process of its own. It reports events with their times. */
import { type CreateSystemOptions, createSystem } from '@troupe/core'
import { webSocketTransport } from '../index.ts'

export interface MemberOptions extends Partial<Omit<CreateSystemOptions, 'transport' | 'runtime' | 'log'>> {
  readonly name: string
  readonly port: number
  readonly host?: string
}

/** Its reports. Times come from a clock that all processes of a machine share, in ms. */
export type MemberReport =
  | { readonly address: string; readonly uid: string }
  | { readonly event: string; readonly about: string; readonly atMs: number }
  | { readonly blockedUntilMs: number }
  | { readonly error: string }

/** Its commands: to leave, or to block its event loop. */
export type MemberCommand = { readonly stop: true } | { readonly blockMs: number }

// The parent process has ended.
process.once('disconnect', () => process.exit())

const { port, host, ...options } = JSON.parse(process.argv[2] ?? '') as MemberOptions
const nowMs = (): number => performance.timeOrigin + performance.now()
const say = (report: MemberReport): void => void (process.connected && process.send?.(report))
try {
  const transport = webSocketTransport({ port, insecure: true, ...(host === undefined ? {} : { host }) })
  const system = await createSystem({ stopOnSignals: true, ...options, transport, log: false })
  system.events.subscribe((event) => {
    if ('member' in event) say({ event: event.type, about: event.member.name, atMs: nowMs() })
    else if (event.type === 'peer-lost') say({ event: event.type, about: event.peer.name, atMs: nowMs() })
    // A supervisor of processes replaces a member that counts as down.
    else if (event.type === 'system-stopped' && process.connected) process.disconnect?.()
  })
  // A node without seeds is up from its start.
  for (const { name, state } of system.members)
    if (state === 'up') say({ event: 'member-up', about: name, atMs: nowMs() })
  say({ address: system.address, uid: system.uid })
  process.on('message', (command: MemberCommand) => {
    if ('stop' in command) return void system.stop()
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, command.blockMs)
    say({ blockedUntilMs: nowMs() })
  })
} catch (error) {
  say({ error: String(error) })
  process.disconnect?.()
}
