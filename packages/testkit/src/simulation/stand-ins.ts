import nodeCrypto from 'node:crypto'
import type { Clock, Random } from '@troupe/core'

/** The parts of a run that replace the chance, the clock, the timers and the thread pool of the host. */
export interface RunServices {
  readonly random: Random
  /** The clock of the calling process. */
  readonly clock: Clock
  /** Runs `task` as a turn of the calling process, unless that has crashed by then. */
  after(delayMs: number, task: () => void): void
  /** Stops virtual time until `work` of the host has settled. */
  waitFor(work: Promise<unknown>): void
}

type Callable = (...args: unknown[]) => unknown

/** A function of the host that a run replaces by one whose result depends on the seed alone. */
export interface StandIn {
  readonly owner: object
  /** Text before the name in messages. */
  readonly prefix: string
  readonly name: string
  /** @param original the function of the host, bound to its owner. It checks the arguments, so errors are the real ones */
  call(run: RunServices, original: Callable, args: unknown[]): unknown
  /** Returns what to write instead if these arguments cannot be simulated, else null. */
  refusal?(args: readonly unknown[]): string | null
}

/** Virtual duration of the work that Node does in its thread pool, in ms. */
const WORK_MS = 0.1
/** Algorithms of WebCrypto that draw random numbers inside OpenSSL to sign or encrypt. */
const RANDOMIZED = /^(ECDSA|RSA-PSS|RSA-OAEP|ML-DSA-\d+)$/i
const SYMMETRIC = /^(HMAC|AES-\w+)$/i
/** The way out for keys that only the host can generate. */
export const FIXED_KEY = 'import a fixed key, with crypto.subtle.importKey or createPrivateKey of node:crypto'

const { crypto } = globalThis
const { subtle } = crypto
const { importKey } = subtle

export const STAND_INS: readonly StandIn[] = [
  { owner: AbortSignal, prefix: 'AbortSignal.', name: 'timeout', call: timeout },
  ...within(crypto, { randomUUID, getRandomValues: (run, original, args) => fill(run, original(...args)) }),
  ...within(nodeCrypto, {
    randomUUID,
    randomUUIDv7,
    randomBytes: withCallback((run, original, args) => fill(run, original(...args))),
    randomInt: withCallback(randomInt),
    randomFillSync,
    randomFill: withCallback((_run, _, args) => Reflect.apply(nodeCrypto.randomFillSync, null, args)),
    pbkdf2: withCallback((_run, _, args) => Reflect.apply(nodeCrypto.pbkdf2Sync, null, args)),
    scrypt: withCallback((_run, _, args) => Reflect.apply(nodeCrypto.scryptSync, null, args)),
    argon2: withCallback((_run, _, args) => Reflect.apply(nodeCrypto.argon2Sync, null, args)),
    hkdf: withCallback((_run, _, args) => Reflect.apply(nodeCrypto.hkdfSync, null, args)),
  }),
  ...['digest', 'verify', 'decrypt', 'deriveBits', 'deriveKey', 'importKey', 'exportKey', 'unwrapKey'].map((name) =>
    ofSubtle(name),
  ),
  ...['getPublicKey', 'decapsulateBits', 'decapsulateKey'].map((name) => ofSubtle(name)),
  ofSubtle('sign', ([algorithm]) => unlessRandomized(algorithm, 'HMAC, Ed25519 or RSASSA-PKCS1-v1_5')),
  ofSubtle('encrypt', ([algorithm]) => unlessRandomized(algorithm, 'AES')),
  ofSubtle('wrapKey', ([, , , algorithm]) => unlessRandomized(algorithm, 'AES')),
  {
    ...ofSubtle('generateKey', ([algorithm]) => (SYMMETRIC.test(nameOf(algorithm)) ? null : FIXED_KEY)),
    call: generateKey,
  },
]

type ForLibrary = (run: RunServices, args: readonly unknown[]) => unknown

/** The results of these calls for installed libraries, whose users cannot replace the calls. */
export const FOR_LIBRARIES: ReadonlyMap<string, ForLibrary> = new Map<string, ForLibrary>([
  ['Math.random()', ({ random }) => random.next() / 2 ** 32],
  ['performance.now()', ({ clock }) => clock.now()],
  ['Date.now()', wallMs],
  ['new Date()', wallMs],
  ['Temporal.Now.instant()', (run) => zonedNow(run, []).toInstant()],
  ['Temporal.Now.zonedDateTimeISO()', zonedNow],
  ['Temporal.Now.plainDateTimeISO()', (run, args) => zonedNow(run, args).toPlainDateTime()],
  ['Temporal.Now.plainDateISO()', (run, args) => zonedNow(run, args).toPlainDate()],
  ['Temporal.Now.plainTimeISO()', (run, args) => zonedNow(run, args).toPlainTime()],
])

function wallMs({ clock }: RunServices): number {
  return Math.floor(clock.wall())
}

function zonedNow(run: RunServices, [zone = Temporal.Now.timeZoneId()]: readonly unknown[]): Temporal.ZonedDateTime {
  return Temporal.Instant.fromEpochMilliseconds(wallMs(run)).toZonedDateTimeISO(zone as string)
}

function within(owner: object, calls: Readonly<Record<string, StandIn['call']>>): StandIn[] {
  return Object.entries(calls).map(([name, call]) => ({ owner, prefix: 'crypto.', name, call }))
}

function timeout(run: RunServices, original: Callable, [delayMs]: unknown[]): unknown {
  if (typeof delayMs !== 'number' || delayMs !== delayMs >>> 0) return original(delayMs)
  const controller = new AbortController()
  run.after(delayMs, () =>
    controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError')),
  )
  return controller.signal
}

function randomUUID(run: RunServices): string {
  return uuidOf(fill(run, Buffer.alloc(16)), 4)
}

function randomUUIDv7(run: RunServices): string {
  const bytes = fill(run, Buffer.alloc(16))
  bytes.writeUIntBE(wallMs(run), 0, 6)
  return uuidOf(bytes, 7)
}

/** Sets the version and the variant of RFC 9562. */
function uuidOf(bytes: Uint8Array, version: number): string {
  bytes[6] = (version << 4) | (bytes[6]! & 0x0f)
  bytes[8] = 0x80 | (bytes[8]! & 0x3f)
  return bytes.toHex().replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

function randomInt({ random }: RunServices, original: Callable, args: unknown[]): number {
  original(...args)
  const [min, max] = (args[1] === undefined ? [0, args[0]] : args) as [number, number]
  // Node allows a range of 2^48, so the bias of 64 bits is negligible.
  return min + Number(((BigInt(random.next()) << 32n) | BigInt(random.next())) % BigInt(max - min))
}

function randomFillSync(run: RunServices, original: Callable, args: unknown[]): unknown {
  original(...args)
  const [target, offset = 0, size] = args as [{ readonly BYTES_PER_ELEMENT?: number }, number?, number?]
  const unit = target.BYTES_PER_ELEMENT ?? 1
  fill(run, bytesOf(target).subarray(offset * unit, size === undefined ? undefined : (offset + size) * unit))
  return target
}

/** Overwrites a buffer or a view with bytes of the seed, and returns it. */
function fill<T>({ random }: RunServices, target: T): T {
  const bytes = bytesOf(target)
  for (let i = 0; i < bytes.length; i++) bytes[i] = random.next()
  return target
}

function bytesOf(target: unknown): Uint8Array {
  if (!ArrayBuffer.isView(target)) return new Uint8Array(target as ArrayBuffer)
  return new Uint8Array(target.buffer, target.byteOffset, target.byteLength)
}

/** Adds the form of Node in which the last argument is a callback. */
function withCallback(compute: StandIn['call']): StandIn['call'] {
  return (run, original, args) => {
    const callback = args.at(-1)
    if (typeof callback !== 'function') return compute(run, original, args)
    const result = compute(run, original, args.slice(0, -1))
    return void run.after(WORK_MS, () => callback(null, result))
  }
}

function ofSubtle(name: string, refusal?: StandIn['refusal']): StandIn {
  const call: StandIn['call'] = (run, original, args) => resultOf(run, original(...args) as Promise<unknown>)
  return { owner: subtle, prefix: 'crypto.subtle.', name, call, ...(refusal && { refusal }) }
}

/** The host computes the result while virtual time stands still. The caller gets it at a time that the seed decides. */
function resultOf(run: RunServices, work: Promise<unknown>): Promise<unknown> {
  run.waitFor(work)
  return new Promise((resolve) => run.after(WORK_MS, () => resolve(work)))
}

/** Imports bytes of the seed as a symmetric key, with the algorithm and the length of a key that the host generates. */
function generateKey(run: RunServices, original: Callable, args: unknown[]): Promise<unknown> {
  const random = run.random.stream(`key:${run.random.next()}`)
  const seeded = (original(...args) as Promise<nodeCrypto.webcrypto.CryptoKey>).then(
    ({ algorithm, extractable, usages }) => {
      const { length } = algorithm as nodeCrypto.webcrypto.AesKeyAlgorithm
      const bytes = fill({ ...run, random }, new Uint8Array(Math.ceil(length / 8)))
      return Reflect.apply(importKey, subtle, ['raw', bytes, algorithm, extractable, usages])
    },
  )
  return resultOf(run, seeded)
}

function unlessRandomized(algorithm: unknown, others: string): string | null {
  const name = nameOf(algorithm)
  return RANDOMIZED.test(name) ? `${name} uses the host's random numbers: use ${others} in a simulation` : null
}

function nameOf(algorithm: unknown): string {
  return String((algorithm as { readonly name?: unknown } | undefined)?.name ?? algorithm)
}
