import {
  type Context,
  type Disk,
  type DiskFile,
  keepMajority,
  type Link,
  type LinkHandlers,
  type Runtime,
  type SplitBrainStrategy,
  type Supervision,
  type Supervisor,
  type Transport,
} from '@troupe/core'
import type { SimulatedNode } from '@troupe/testkit'
import type { AnyActor, AnyProtocol, AnySpawnOptions, FaultyParts } from './planting.ts'

/** Replaces parts of the runtime. */
export function faultyRuntime(change: (runtime: Runtime, node: SimulatedNode) => Partial<Runtime>): FaultyParts {
  return { options: ({ runtime }, node) => ({ runtime: { ...runtime, ...change(runtime, node) } }) }
}

/** Timers with wrong delays. @param change returns the delay to use for a given one, in ms */
export function faultyTimers({ scheduler }: Runtime, change: (delayMs: number) => number): Partial<Runtime> {
  return {
    scheduler: {
      defer: (task) => scheduler.defer(task),
      yield: (task) => scheduler.yield(task),
      after: (delayMs, task, background) => scheduler.after(change(delayMs), task, background),
    },
  }
}

/** @param change returns the monotonic time to show for the correct one, in ms */
export function faultyClock({ clock }: Runtime, change: (nowMs: number) => number): Partial<Runtime> {
  return { clock: { wall: () => clock.wall(), now: () => change(clock.now()) } }
}

/** Parts of a link to replace. */
export interface FaultyLink {
  readonly bufferedBytes?: number
  readonly send?: (frame: Uint8Array) => boolean
  readonly close?: Link['close']
  /** Receives frames in place of the handler `frame`, which is `hear`. */
  readonly receive?: (frame: Uint8Array, hear: LinkHandlers['frame']) => void
}

/** @param change called once for each link, with that link */
export function faultyLinks(change: (link: Link) => FaultyLink): FaultyParts {
  return { options: ({ transport }) => ({ transport: linkedBy(transport, change) }) }
}

function linkedBy(transport: Transport, change: (link: Link) => FaultyLink): Transport {
  const faulty = (link: Link): Link => {
    const { bufferedBytes, send, close, receive } = change(link)
    return {
      peer: link.peer,
      get bufferedBytes() {
        return bufferedBytes ?? link.bufferedBytes
      },
      open: (handlers) => {
        const hear = (frame: Uint8Array): void => handlers.frame(frame)
        link.open({
          frame: (frame) => (receive === undefined ? hear(frame) : receive(frame, hear)),
          drain: () => handlers.drain(),
          close: (code, reason) => handlers.close(code, reason),
        })
      },
      send: send ?? ((frame) => link.send(frame)),
      close: close ?? ((code, reason) => link.close(code, reason)),
    }
  }
  return {
    name: transport.name,
    listen: (accept, runtime) => transport.listen((link) => accept(faulty(link)), runtime),
    dial: async (address, signal) => faulty(await transport.dial(address, signal)),
    close: () => transport.close(),
  }
}

/** Links that lose one frame in `oneIn`, and stay open. */
export function lossyLinks(oneIn: number): FaultyParts {
  return faultyLinks((link) => {
    let sent = 0
    return { send: (frame) => ++sent % oneIn === 0 || link.send(frame) }
  })
}

/** A disk whose files report a sync without doing it. */
export function unsyncedDisk(disk: Disk): Disk {
  const unsynced = (file: DiskFile): DiskFile => ({
    get sizeBytes() {
      return file.sizeBytes
    },
    append: (bytes) => file.append(bytes),
    read: (offset, length) => file.read(offset, length),
    truncate: (sizeBytes) => file.truncate(sizeBytes),
    sync: () => Promise.resolve(),
    close: () => file.close(),
  })
  return {
    open: async (name, options) => unsynced(await disk.open(name, options)),
    list: () => disk.list(),
    rename: (from, to) => disk.rename(from, to),
    remove: (name) => disk.remove(name),
    sync: () => disk.sync(),
  }
}

/** Replaces the split-brain strategy. */
export function faultySplitBrain(change: (strategy: SplitBrainStrategy) => SplitBrainStrategy): FaultyParts {
  return {
    options({ membership }) {
      const terms = typeof membership === 'object' ? membership : {}
      return { membership: { ...terms, splitBrain: change(terms.splitBrain ?? keepMajority()) } }
    },
  }
}

/** Replaces the supervisors. */
export function faultySupervision(change: (supervision: Supervision) => () => Supervisor): FaultyParts {
  // Siblings form a cohort if they share one `Supervision` object, so each object gets one faulty copy.
  const known = new WeakMap<Supervision, Supervision>()
  const faulty = (sound: Supervision): Supervision => {
    return known.getOrInsertComputed(sound, () => ({ ...sound, supervise: change(sound) }))
  }
  return {
    spawnOptions: (options): AnySpawnOptions =>
      options.supervise === undefined ? options : { ...options, supervise: faulty(options.supervise) },
  }
}

/** Replaces some message handlers. @param change returns replacements for the handlers of each incarnation */
export function faultyHandlers(
  change: (handlers: AnyProtocol, context: Context<AnyProtocol>) => Partial<AnyProtocol>,
): FaultyParts {
  return {
    actor: (actor): AnyActor => ({
      ...actor,
      setup(context, args) {
        const handlers = actor.setup(context, args) as AnyProtocol
        // In place, because the handlers may be an instance of a class.
        return Object.assign(handlers, change(handlers, context))
      },
    }),
  }
}

/** A disk that deletes all its files at the start if it has fewer than two records of keyspaces, or no log. */
export function tidyingDisk(disk: Disk): Disk {
  const tidied = disk.list().then(async (names) => {
    const count = (pattern: RegExp): number => names.filter((name) => pattern.test(name)).length
    if (count(/\.node/) < 2 || count(/\.groups\.\d/) === 0) for (const name of names) await disk.remove(name)
  })
  return {
    open: (name, options) => tidied.then(() => disk.open(name, options)),
    list: () => tidied.then(() => disk.list()),
    rename: (from, to) => disk.rename(from, to),
    remove: (name) => disk.remove(name),
    sync: () => disk.sync(),
  }
}
