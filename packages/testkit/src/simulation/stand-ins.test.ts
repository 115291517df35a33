import {
  argon2,
  argon2Sync,
  getRandomValues,
  hash,
  randomBytes,
  randomFill,
  randomFillSync,
  randomInt,
  randomUUID,
  randomUUIDv7,
  scrypt,
  scryptSync,
  webcrypto,
} from 'node:crypto'
import { promisify } from 'node:util'
import test from 'ava'
import { World } from './world.ts'

const hex = (bytes) => new Uint8Array(bytes).toHex()
const TEXT = new TextEncoder().encode('tea')

/** Runs a program on a node, and returns its result. */
async function resultOf(program, seed = 1) {
  const world = new World({ seed })
  let result: unknown
  world.add('a', async () => {
    result = await program(world)
  })
  await world.start()
  return result
}

const DRAWS = {
  'crypto.randomUUID': () => crypto.randomUUID(),
  'crypto.getRandomValues': () => crypto.getRandomValues(new Uint32Array(4)).join(),
  'randomUUID of node:crypto': () => randomUUID(),
  randomUUIDv7: () => randomUUIDv7(),
  'getRandomValues of node:crypto': () => hex(getRandomValues(new Uint8Array(16))),
  'webcrypto of node:crypto': () => webcrypto.randomUUID(),
  randomBytes: () => hex(randomBytes(16)),
  'randomBytes with a callback': async () => hex(await promisify(randomBytes)(16)),
  randomInt: () => randomInt(2 ** 47),
  randomFillSync: () => hex(randomFillSync(new ArrayBuffer(16))),
  randomFill: async () => hex(await promisify(randomFill)(Buffer.alloc(16))),
  'a generated key of HMAC': async () => {
    const key = await crypto.subtle.generateKey({ name: 'HMAC', hash: 'SHA-256' }, false, ['sign'])
    return hex(await crypto.subtle.sign('HMAC', key, TEXT))
  },
  'a wrapped and unwrapped key': async () => {
    const { subtle } = crypto
    const key = await subtle.generateKey({ name: 'AES-KW', length: 128 }, true, ['wrapKey', 'unwrapKey'])
    const wrapped = await subtle.wrapKey('raw', key, key, 'AES-KW')
    return hex(
      await subtle.exportKey('raw', await subtle.unwrapKey('raw', wrapped, key, 'AES-KW', 'AES-KW', true, ['wrapKey'])),
    )
  },
  'a generated key of AES': async () => {
    const key = await crypto.subtle.generateKey({ name: 'AES-GCM', length: 256 }, false, ['encrypt'])
    return hex(await crypto.subtle.encrypt({ name: 'AES-GCM', iv: new Uint8Array(12) }, key, TEXT))
  },
}

for (const [name, draw] of Object.entries(DRAWS)) {
  test(`${name} differs from call to call, and depends on the seed alone`, async (t) => {
    const twice = async () => [await draw(), await draw()]

    const first = await resultOf(twice)
    const again = await resultOf(twice)
    const other = await resultOf(twice, 2)

    t.deepEqual(again, first)
    t.is(new Set([...first, ...other]).size, 4)
  })
}

test('simulated random values keep the formats, bounds and errors of Node', async (t) => {
  await resultOf(() => {
    t.regex(crypto.randomUUID(), /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
    t.deepEqual([...new Set(Array.from({ length: 100 }, () => randomInt(-1, 2)))].sort(), [-1, 0, 1])
    t.deepEqual([...randomFillSync(new Uint32Array(4), 1, 2)].map(Boolean), [false, true, true, false])
    t.throws(() => randomInt(3, 3), { code: 'ERR_OUT_OF_RANGE' })
    t.throws(() => crypto.getRandomValues(new Uint8Array(65_537)), { any: true, name: 'QuotaExceededError' })
    t.throws(() => AbortSignal.timeout(-1), { code: 'ERR_OUT_OF_RANGE' })
  })
})

test('AbortSignal.timeout aborts on virtual time, and not after a crash of its node', async (t) => {
  const world = new World()
  const aborts = []
  for (const name of ['a', 'b']) {
    world.add(name, () => {
      const signal = AbortSignal.timeout(3_600_000)
      signal.addEventListener('abort', () => aborts.push([name, world.nowMs, signal.reason.name]))
    })
  }
  await world.start()
  world.crash('b')

  await world.advance(7_200_000)

  t.deepEqual(aborts, [['a', 3_600_000, 'TimeoutError']])
})

test('crypto.subtle gives real results and errors after a fixed virtual time, however long the host takes', async (t) => {
  const [digest, error, tookMs, ticks] = await resultOf(async (world) => {
    let ticks = 0
    world.at(1, () => ticks++)
    const key = await crypto.subtle.importKey('raw', TEXT, 'PBKDF2', false, ['deriveBits'])
    await crypto.subtle.deriveBits({ name: 'PBKDF2', hash: 'SHA-256', salt: TEXT, iterations: 50_000 }, key, 256)
    const digest = await crypto.subtle.digest('SHA-256', TEXT)
    const error = await crypto.subtle.digest('SHA-0', TEXT).catch(({ name }) => name)
    return [hex(digest), error, world.nowMs, ticks]
  })

  t.is(digest, hash('sha256', TEXT))
  t.deepEqual([error, tookMs, ticks], ['NotSupportedError', 0.4, 0])
})

test('scrypt calls back within the run, with the real result', async (t) => {
  const hash = await resultOf(() => promisify(scrypt)('password', 'salt', 16, { N: 16 }))

  t.deepEqual(hash, scryptSync('password', 'salt', 16, { N: 16 }))
})

test('a call of crypto.subtle that cannot be simulated says what to write instead', async (t) => {
  const curve = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
  const { privateKey } = await crypto.subtle.generateKey(curve, false, ['sign'])

  await t.throwsAsync(
    resultOf(() => crypto.subtle.generateKey(curve, false, ['sign'])),
    { message: /import a fixed key, with crypto\.subtle\.importKey/ },
  )
  await t.throwsAsync(
    resultOf(() => crypto.subtle.sign(curve, privateKey, TEXT)),
    { message: /stand-ins\.test\.ts:\d+.*use HMAC, Ed25519 or RSASSA-PKCS1-v1_5/ },
  )
})

test('randomUUIDv7 starts with the virtual time of its node', async (t) => {
  const world = new World()
  const seen = []
  world.add('a', ({ runtime }) => runtime.scheduler.after(5_000, () => seen.push(randomUUIDv7(), runtime.clock.wall())))
  await world.start()
  await world.advance(6_000)
  const [id, wallMs] = seen
  t.regex(id, /^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
  t.is(Number.parseInt(id.replace('-', '').slice(0, 12), 16), Math.floor(wallMs))
})

test('argon2 and getPublicKey give their real results on virtual time', async (t) => {
  const parameters = { message: 'tea', nonce: 'salt and pepper', parallelism: 1, tagLength: 8, memory: 8, passes: 1 }
  const { subtle } = crypto
  const { privateKey, publicKey } = await subtle.generateKey('Ed25519', true, ['sign', 'verify'])
  const results = await resultOf(async () => [
    hex(await promisify(argon2)('argon2id', parameters)),
    hex(await subtle.exportKey('raw', await subtle.getPublicKey(privateKey, ['verify']))),
  ])
  t.deepEqual(results, [hex(argon2Sync('argon2id', parameters)), hex(await subtle.exportKey('raw', publicKey))])
})
