import childProcess from 'node:child_process'
import nodeCrypto from 'node:crypto'
import dgram from 'node:dgram'
import dns from 'node:dns'
import dnsPromises from 'node:dns/promises'
import fs from 'node:fs'
import fsPromises from 'node:fs/promises'
import http from 'node:http'
import http2 from 'node:http2'
import https from 'node:https'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import os from 'node:os'
import perfHooks from 'node:perf_hooks'
import timers from 'node:timers'
import timersPromises from 'node:timers/promises'
import tls from 'node:tls'
import util from 'node:util'
import v8 from 'node:v8'
import { AmbientCallError } from './simulation-error.ts'
import { FIXED_KEY, FOR_LIBRARIES, type RunServices, STAND_INS, type StandIn } from './stand-ins.ts'

/** Called for each ambient call, before that call throws. */
export type OnAmbientCall = (error: AmbientCallError) => void

type Callable = (...args: unknown[]) => unknown

const TIME = 'use clock.now() or clock.wall()'
const TIMER = "use the runtime's timers, or context.after and context.every"
const CHANCE = "use the runtime's random numbers or ids"
const FILE = "use the runtime's disk"
const OUTSIDE = 'a simulation cannot use the network or other processes of the host'
/** Stands for all plain functions of a module. */
const ALL = null

interface Ambient {
  readonly owner: object
  /** Text before the name in messages. */
  readonly prefix: string
  readonly names: readonly string[] | null
  readonly wayOut: string
  /** Selects the ambient calls by their arguments. Default: all. */
  readonly when?: (args: readonly unknown[]) => boolean
}

const HOST = 'the state of the host does not depend on the seed'
const KEY_NAMES = ['generateKey', 'generateKeyPair', 'generatePrime'].flatMap((name) => [name, `${name}Sync`])
const NOW_NAMES = ['instant', 'zonedDateTimeISO', 'plainDateTimeISO', 'plainDateISO', 'plainTimeISO']
const RANDOMIZED = "it uses the host's random numbers: use HMAC, Ed25519 or AES in a simulation"
const HEAP_NAMES = [
  'getHeapStatistics',
  'getHeapSpaceStatistics',
  'getHeapCodeStatistics',
  'getCppHeapStatistics',
  'queryObjects',
]
const TIMER_NAMES = ['setTimeout', 'setInterval', 'setImmediate']

/**
 * Functions whose results do not depend on the seed. Promise jobs are not among them, as the program determines their
 * order.
 */
const AMBIENT: readonly Ambient[] = [
  {
    owner: globalThis.performance,
    prefix: 'performance.',
    names: ['now', 'mark', 'measure', 'timerify', 'toJSON'],
    wayOut: TIME,
  },
  { owner: Temporal.Now, prefix: 'Temporal.Now.', names: NOW_NAMES, wayOut: TIME },
  { owner: perfHooks, prefix: 'perf_hooks.', names: ['timerify', 'createSlidingWindowHistogram'], wayOut: TIME },
  { owner: perfHooks, prefix: 'perf_hooks.', names: ['eventLoopUtilization', 'monitorEventLoopDelay'], wayOut: HOST },
  { owner: globalThis.performance, prefix: 'performance.', names: ['eventLoopUtilization'], wayOut: HOST },
  { owner: Math, prefix: 'Math.', names: ['random'], wayOut: CHANCE },
  { owner: process, prefix: 'process.', names: ['nextTick'], wayOut: "use the runtime's defer" },
  // Must precede its owner, which is replaced together with its properties.
  { owner: process.hrtime, prefix: 'process.hrtime.', names: ['bigint'], wayOut: TIME },
  {
    owner: process,
    prefix: 'process.',
    names: ['hrtime', 'uptime', 'cpuUsage', 'threadCpuUsage', 'resourceUsage'],
    wayOut: TIME,
  },
  { owner: process.memoryUsage, prefix: 'process.memoryUsage.', names: ['rss'], wayOut: HOST },
  {
    owner: process,
    prefix: 'process.',
    names: ['memoryUsage', 'availableMemory', 'getActiveResourcesInfo'],
    wayOut: HOST,
  },
  { owner: process, prefix: 'process.', names: ['exit', 'abort', 'kill', 'execve'], wayOut: "use the node's exit" },
  { owner: os, prefix: 'os.', names: ['uptime', 'freemem', 'loadavg'], wayOut: HOST },
  // Garbage collection is not deterministic.
  { owner: v8, prefix: 'v8.', names: HEAP_NAMES, wayOut: HOST },
  { owner: WeakRef.prototype, prefix: 'WeakRef.', names: ['deref'], wayOut: HOST },
  { owner: FinalizationRegistry.prototype, prefix: 'FinalizationRegistry.', names: ['register'], wayOut: HOST },
  { owner: Atomics, prefix: 'Atomics.', names: ['wait', 'waitAsync'], wayOut: TIMER },
  { owner: globalThis, prefix: '', names: TIMER_NAMES, wayOut: TIMER },
  { owner: globalThis, prefix: '', names: ['fetch'], wayOut: OUTSIDE },
  { owner: nodeCrypto, prefix: 'crypto.', names: KEY_NAMES, wayOut: FIXED_KEY },
  { owner: nodeCrypto.ECDH.prototype, prefix: 'ECDH.', names: ['generateKeys'], wayOut: FIXED_KEY },
  { owner: nodeCrypto.DiffieHellman.prototype, prefix: 'DiffieHellman.', names: ['generateKeys'], wayOut: FIXED_KEY },
  {
    owner: nodeCrypto.DiffieHellmanGroup.prototype,
    prefix: 'DiffieHellman.',
    names: ['generateKeys'],
    wayOut: FIXED_KEY,
  },
  { owner: nodeCrypto, prefix: 'crypto.', names: ['encapsulate', 'publicEncrypt'], wayOut: RANDOMIZED },
  { owner: crypto.subtle, prefix: 'crypto.subtle.', names: ['encapsulateBits', 'encapsulateKey'], wayOut: RANDOMIZED },
  {
    owner: nodeCrypto,
    prefix: 'crypto.',
    names: ['sign'],
    wayOut: RANDOMIZED,
    when: ([, , key]) => signsAtRandom(key),
  },
  {
    owner: nodeCrypto.Sign.prototype,
    prefix: 'Sign.',
    names: ['sign'],
    wayOut: RANDOMIZED,
    when: ([key]) => signsAtRandom(key),
  },
  { owner: util, prefix: 'util.', names: ['debounce', 'throttle'], wayOut: TIMER },
  // The `navigator` of jsdom has no locks.
  { owner: navigator.locks ?? {}, prefix: 'navigator.locks.', names: ['request', 'query'], wayOut: HOST },
  { owner: timers, prefix: 'timers.', names: TIMER_NAMES, wayOut: TIMER },
  { owner: timersPromises, prefix: 'timers/promises.', names: TIMER_NAMES, wayOut: TIMER },
  { owner: timersPromises.scheduler, prefix: 'scheduler.', names: ['wait', 'yield'], wayOut: TIMER },
  { owner: fs, prefix: 'fs.', names: ALL, wayOut: FILE },
  { owner: fsPromises, prefix: 'fs/promises.', names: ALL, wayOut: FILE },
  { owner: childProcess, prefix: 'child_process.', names: ALL, wayOut: OUTSIDE },
  { owner: net, prefix: 'net.', names: ['connect', 'createConnection', 'createServer'], wayOut: OUTSIDE },
  { owner: dns, prefix: 'dns.', names: ALL, wayOut: OUTSIDE },
  { owner: dnsPromises, prefix: 'dns/promises.', names: ALL, wayOut: OUTSIDE },
  { owner: dgram, prefix: 'dgram.', names: ['createSocket'], wayOut: OUTSIDE },
  { owner: tls, prefix: 'tls.', names: ['connect', 'createServer'], wayOut: OUTSIDE },
  { owner: http, prefix: 'http.', names: ['get', 'request', 'createServer'], wayOut: OUTSIDE },
  { owner: http2, prefix: 'http2.', names: ['connect', 'createServer', 'createSecureServer'], wayOut: OUTSIDE },
  { owner: https, prefix: 'https.', names: ['get', 'request', 'createServer'], wayOut: OUTSIDE },
]

/** Properties that contain a time. */
const VALUES: readonly (readonly [owner: object, name: string, call: string])[] = [
  [Object.getPrototypeOf(performance) as object, 'timeOrigin', 'performance.timeOrigin'],
  [Object.getPrototypeOf(performance) as object, 'nodeTiming', 'performance.nodeTiming'],
  [Event.prototype, 'timeStamp', 'event.timeStamp'],
]

/** A property that is replaced during a run. */
interface Replaced {
  readonly owner: object
  readonly name: string
  readonly before: PropertyDescriptor | undefined
  readonly after: PropertyDescriptor
}

/**
 * All replaced properties, in the order in which they are set. Kept for the next run, as creating them takes ten times
 * longer than setting them.
 */
let replaced: Replaced[] = []
/** The trap of the current run. There is only one at a time. */
let active: AmbientTrap | null = null

/**
 * Makes functions whose results do not depend on the seed throw, with the place of the call, when code of a run calls
 * them, and replaces those that have a stand-in. Calls from other code, and from Node itself, work as usual.
 */
export class AmbientTrap {
  readonly #onAmbientCall: OnAmbientCall
  readonly #services: RunServices
  readonly #isInside: () => boolean

  /** @param isInside whether the code on the stack belongs to the run */
  constructor(onAmbientCall: OnAmbientCall, services: RunServices, isInside: () => boolean) {
    this.#services = services
    this.#onAmbientCall = onAmbientCall
    this.#isInside = isInside
  }

  install(): void {
    active = this
    // Other code may have replaced one of them since the last run.
    if (replaced.length > 0 && replaced.every(isAsBefore))
      for (const { owner, name, after } of replaced) Object.defineProperty(owner, name, after)
    else replaceAll()
    // Otherwise imports by name would not see the change.
    syncBuiltinESMExports()
  }

  remove(): void {
    for (const { owner, name, before } of replaced.toReversed()) {
      if (before === undefined) Reflect.deleteProperty(owner, name)
      else Object.defineProperty(owner, name, before)
    }
    active = null
    syncBuiltinESMExports()
  }

  /** Null unless code of the run is on the stack. */
  get services(): RunServices | null {
    return this.#isInside() ? this.#services : null
  }

  /**
   * @returns the simulated result for a library; undefined if the host may answer the call
   * @throws {AmbientCallError} if code of the run made the call, and not Node itself
   */
  check(call: string, wayOut: string, trap: Callable, args: readonly unknown[] = []): unknown {
    if (!this.#isInside()) return undefined
    const site = callSite(trap)
    if (site === null) return undefined
    const simulate = FOR_LIBRARIES.get(call)
    if (simulate !== undefined && LIBRARY.test(site)) return simulate(this.#services, args)
    const error = new AmbientCallError(call, site, wayOut)
    this.#onAmbientCall(error)
    throw error
  }
}

function replaceAll(): void {
  replaced = []
  for (const { owner, prefix, names, wayOut, when } of AMBIENT) {
    for (const name of names ?? plainFunctionsOf(owner)) {
      const original: unknown = Reflect.get(owner, name)
      if (typeof original === 'function')
        replace(owner, name, trap(original as Callable, `${prefix}${name}()`, wayOut, when))
    }
  }
  for (const standIn of STAND_INS) replace(standIn.owner, standIn.name, simulated(standIn))
  for (const [owner, name, call] of VALUES) trapValue(owner, name, call)
  trapFormats(Intl.DateTimeFormat.prototype)
  const date = trapDate(Date)
  replace(Date.prototype, 'constructor', date)
  replace(globalThis, 'Date', date)
}

function replace(owner: object, name: string, value: unknown): void {
  const before = Object.getOwnPropertyDescriptor(owner, name)
  const { enumerable = true } = before ?? {}
  if (before?.configurable === false) return
  define(owner, name, { value, writable: true, enumerable, configurable: true })
}

function define(owner: object, name: string, after: PropertyDescriptor): void {
  replaced.push({ owner, name, before: Object.getOwnPropertyDescriptor(owner, name), after })
  Object.defineProperty(owner, name, after)
}

function trap(original: Callable, call: string, wayOut: string, when: Ambient['when']): Callable {
  const trap = function (this: unknown, ...args: unknown[]): unknown {
    const answer = when?.(args) === false ? undefined : active?.check(call, wayOut, trap, args)
    return answer ?? Reflect.apply(original, this, args)
  }
  // Copy properties: `setTimeout` has a promise version behind a symbol, and `process.hrtime` has a method.
  for (const key of Reflect.ownKeys(original)) {
    const descriptor = Object.getOwnPropertyDescriptor(original, key)
    if (descriptor !== undefined && key !== 'prototype') Object.defineProperty(trap, key, descriptor)
  }
  return trap
}

/** Only EdDSA and RSA without PSS give one signature for a message. An invalid key is left to Node's own error. */
function signsAtRandom(given: unknown): boolean {
  const { key = given, padding } = Object(given) as { readonly key?: unknown; readonly padding?: number }
  if (padding === nodeCrypto.constants.RSA_PKCS1_PSS_PADDING) return true
  try {
    const isParsed = util.types.isKeyObject(key)
    const { asymmetricKeyType = 'rsa' } = isParsed ? key : nodeCrypto.createPrivateKey(given as string)
    return !['ed25519', 'ed448', 'rsa'].includes(asymmetricKeyType)
  } catch {
    return false
  }
}

function simulated({ owner, prefix, name, call, refusal }: StandIn): Callable {
  const original = (Reflect.get(owner, name) as Callable).bind(owner)
  const standIn = (...args: unknown[]): unknown => {
    const services = active?.services ?? null
    if (services === null) return original(...args)
    const wayOut = refusal?.(args) ?? null
    if (wayOut !== null) active?.check(`${prefix}${name}()`, wayOut, standIn)
    return call(services, original, args)
  }
  return standIn
}

/** Traps a property that is read and not called. */
function trapValue(owner: object, name: string, call: string): void {
  const before = Object.getOwnPropertyDescriptor(owner, name)
  if (before?.configurable !== true) return
  const check = (trap: Callable): unknown => active?.check(call, TIME, trap)
  const get = function (this: unknown): unknown {
    check(get)
    return before.get === undefined ? before.value : before.get.call(this)
  }
  define(owner, name, { configurable: true, enumerable: before.enumerable === true, get })
}

/** Traps formatting without a date, which uses the current time. */
function trapFormats(owner: Intl.DateTimeFormat): void {
  const check = (call: string, trap: object): unknown =>
    active?.check(`Intl.DateTimeFormat ${call}`, TIME, trap as Callable)
  const { formatToParts } = owner
  const parts = function (this: Intl.DateTimeFormat, date?: Date | number): Intl.DateTimeFormatPart[] {
    if (date === undefined) check('formatToParts()', parts)
    return formatToParts.call(this, date)
  }
  replace(owner, 'formatToParts', parts)
  const { get } = Object.getOwnPropertyDescriptor(owner, 'format')!
  define(owner, 'format', {
    configurable: true,
    get(this: Intl.DateTimeFormat) {
      const original = get!.call(this) as Intl.DateTimeFormat['format']
      const format = (date?: Date | number): string => {
        if (date === undefined) check('format()', format)
        return original(date)
      }
      return format
    },
  })
}

/** Traps the current time. Dates created from numbers or a text are deterministic. */
function trapDate(original: DateConstructor): DateConstructor {
  const check = (call: string, trap: object): unknown => active?.check(call, TIME, trap as Callable)
  const now = (): unknown => check('Date.now()', now) ?? original.now()
  const handler: ProxyHandler<DateConstructor> = {
    construct(target, args, newTarget) {
      const simulatedMs = args.length === 0 ? check('new Date()', handler.construct!) : undefined
      return Reflect.construct(target, simulatedMs === undefined ? args : [simulatedMs], newTarget)
    },
    apply(target, self, args) {
      check('Date()', handler.apply!)
      return Reflect.apply(target, self, args)
    },
    get: (target, name) => (name === 'now' ? now : Reflect.get(target, name)),
  }
  return new Proxy(original, handler)
}

function isAsBefore({ owner, name, before }: Replaced): boolean {
  const now = Object.getOwnPropertyDescriptor(owner, name)
  return now?.value === before?.value && now?.get === before?.get
}

function plainFunctionsOf(owner: object): string[] {
  return Object.keys(owner).filter((name) => {
    const value: unknown = Reflect.get(owner, name)
    // Capitalized functions are classes.
    return typeof value === 'function' && /^[a-z]/.test(name)
  })
}

/**
 * Returns the outermost place on the stack that is not in Node: the callback of a timer, a promise or a file of the
 * host that has entered the run.
 */
export function entrySite(): string {
  const limit = Error.stackTraceLimit
  Error.stackTraceLimit = 100
  const { stack = '' } = new Error()
  Error.stackTraceLimit = limit
  const places = [...stack.matchAll(/^\s+at (.*)$/gm)].map(([, frame]) => placeOf(frame!))
  return shown(places.findLast((place) => !/^(?:node:|<)/.test(place)) ?? 'somewhere')
}

/** Returns file, line and column of the caller of `trap`; null for Node itself. */
function callSite(trap: Callable): string | null {
  const holder: { stack?: string } = {}
  const limit = Error.stackTraceLimit
  Error.stackTraceLimit = 1
  Error.captureStackTrace(holder, trap)
  Error.stackTraceLimit = limit
  const frame = /^\s+at (.*)$/m.exec(holder.stack ?? '')?.[1] ?? 'somewhere'
  const place = placeOf(frame)
  return place.startsWith('node:') || EXEMPT.test(place) ? null : shown(place)
}

/** A site is relative to the current folder, so a project that is itself below `node_modules` is no library. */
const LIBRARY = /(?:^|[\\/])node_modules[\\/]/

/** croner reads the current time as a default value, even if a time is given. */
const EXEMPT = /[\\/]node_modules[\\/]croner[\\/]/

function placeOf(frame: string): string {
  return /\(([^()]*)\)$/.exec(frame)?.[1] ?? frame
}

function shown(place: string): string {
  return place.replace(/^(?:async )?file:\/\//, '').replace(`${process.cwd()}/`, '')
}
