import { isIP, isIPv6 } from 'node:net'
import { AddressInUseError, InvalidOptionError, ListenError } from '@troupe/core'
import { isRelease } from '@troupe/data/internal'
import { originOf } from './http/origins.ts'
import type { S3CredentialProvider } from './s3/credentials.ts'
import type { S3BucketOptions } from './s3/s3-bucket.ts'
import { mistakeIn, type VitalSetting } from './setting-mistakes.ts'
import { prefixWarnings, settingWarnings } from './setting-warnings.ts'

export type Environment = Readonly<Record<string, string | undefined>>

export interface Endpoint {
  readonly host: string
  readonly port: number
}

/** The interface and port for other nodes, and the address that they dial. */
export interface NodeEndpoint extends Endpoint {
  readonly advertise?: string
}

export interface ConsoleSettings extends Endpoint {
  readonly token?: string
  readonly allowActions: boolean
}

export interface BackupSettings {
  /** A folder, or a bucket. */
  readonly to: string | S3BucketOptions
  readonly cron: string
  readonly keep: number
}

/** The paths of PEM files. */
export interface TlsFiles {
  readonly cert: string
  readonly key: string
  readonly ca: string | undefined
  readonly serverName: string | undefined
}

const MIN_SECRET_BYTES = 16
const GENERATE = '"openssl rand -hex 32" generates one'

/** Reads and checks the settings of a node. Each method throws {@link InvalidOptionError} for an invalid value. */
export class Settings {
  readonly #where: string
  readonly #env: Environment

  /** @param where the function that errors name */
  constructor(where: string, env: Environment) {
    this.#where = where
    this.#env = env
  }

  /** The lines for the log about values that cause no error, but are probably mistakes. */
  warnings(): string[] {
    return settingWarnings(this.#env)
  }

  /** The same for the settings of a program, which are all that begin with its prefix. */
  warningsOf(prefix: string, settings: readonly string[]): string[] {
    return prefixWarnings(this.#env, prefix, settings)
  }

  /** Refuses a setting that is lost, misspelt or misread. @param note is added to the way out */
  checkMeant(setting: VitalSetting, note = ''): void {
    const mistake = mistakeIn(this.#env, setting)
    if (mistake === null) return
    // An address can contain a password.
    throw this.invalid(setting, `corrected (${mistake}${note})`, this.has(setting) ? 'such a value' : undefined)
  }

  /** The names of all variables, also those that are no settings. */
  get names(): readonly string[] {
    return Object.keys(this.#env)
  }

  has(setting: string): boolean {
    return this.read(setting) !== undefined
  }

  /** Whether a setting is there without a value. */
  isEmpty(setting: string): boolean {
    return this.#env[setting]?.trim() === ''
  }

  name(fallback: string): string {
    return this.read('NAME') ?? fallback
  }

  host(setting = 'HOST'): string {
    const host = withoutBrackets(this.read(setting) ?? '127.0.0.1')
    if (isIP(host) !== 0 || !/[:/]/.test(host)) return host
    throw this.invalid(setting, 'an IP address or a host name, such as 0.0.0.0', host)
  }

  port(setting: string, fallback: number, min = 1): number {
    return this.integer(setting, min, 65_535, 'a port') ?? fallback
  }

  integer(setting: string, min: number, max: number, what = 'a whole number'): number | undefined {
    const text = this.read(setting)
    if (text === undefined) return undefined
    if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
    throw this.invalid(setting, `${what} from ${min} to ${max}`, text)
  }

  isYes(setting: string): boolean {
    const text = this.read(setting) ?? 'no'
    if (text !== 'yes' && text !== 'no') throw this.invalid(setting, 'yes or no', text)
    return text === 'yes'
  }

  folder(port: number): string {
    return this.read('DATA_FOLDER') ?? `data/${port}`
  }

  zone(): string | undefined {
    return this.read('ZONE')
  }

  keptRelease(): string | undefined {
    const text = this.read('KEEP_RELEASE')
    const expected = text === undefined ? null : isRelease(text)
    if (expected !== null) throw this.invalid('KEEP_RELEASE', expected, text)
    return text
  }

  isRehearsal(): boolean {
    // A mistake must not let a copy of the real data run its jobs.
    this.checkMeant('REHEARSAL')
    return this.isYes('REHEARSAL')
  }

  /** @param provider replaces the settings of the credentials @returns null without `BACKUP_TO` */
  backups(provider?: S3CredentialProvider): BackupSettings | null {
    if (provider !== undefined && typeof provider !== 'function')
      throw this.invalid('backupCredentials', 'a function that returns credentials', typeof provider)
    this.checkMeant('BACKUP_TO')
    const place = this.read('BACKUP_TO')
    const unused = this.unusedBackupSetting()
    if (unused !== undefined && !this.isEmpty('BACKUP_TO'))
      throw this.invalid('BACKUP_TO', `set, because ${unused} is; to make no backups, set it to nothing`, undefined)
    if (place === undefined) return null
    const keep = this.read('BACKUP_KEEP') ?? '48'
    if (!/^[1-9]\d*$/.test(keep)) throw this.invalid('BACKUP_KEEP', 'the number of backups to keep, at least 1', keep)
    const to = place.includes('://') ? this.#bucket(place, provider) : place
    return { to, cron: this.read('BACKUP_CRON') ?? '0 * * * *', keep: Number(keep) }
  }

  /** A setting of the backups that has no effect without `BACKUP_TO`. */
  unusedBackupSetting(): string | undefined {
    if (this.read('BACKUP_TO') !== undefined) return undefined
    return ['BACKUP_CRON', 'BACKUP_KEEP'].find((setting) => this.read(setting) !== undefined)
  }

  #bucket(url: string, provider: S3CredentialProvider | undefined): S3BucketOptions {
    if (!/^https?:\/\//.test(url) || !URL.canParse(url))
      throw this.invalid('BACKUP_TO', 'a folder, or the address of a bucket, such as https://HOST/BUCKET', url)
    const required = (setting: string): string => {
      const value = this.read(setting)
      if (value !== undefined) return value
      throw this.invalid(
        setting,
        'set, because BACKUP_TO is a bucket; for a role, pass the option backupCredentials',
        undefined,
      )
    }
    const credentials = provider ?? {
      accessKeyId: required('AWS_ACCESS_KEY_ID'),
      secretAccessKey: required('AWS_SECRET_ACCESS_KEY'),
      sessionToken: this.read('AWS_SESSION_TOKEN'),
    }
    return { url, region: this.read('AWS_REGION'), credentials }
  }

  /** The options of the store for the memory of its rows. */
  rowMemory(): { readonly memoryBytes?: number; readonly rows?: 'memory' } {
    const text = this.read('ROW_MEMORY_MIB')
    if (text === undefined) return {}
    if (text === 'all') return { rows: 'memory' }
    if (/^[1-9]\d{0,6}$/.test(text)) return { memoryBytes: Number(text) * 1024 * 1024 }
    throw this.invalid('ROW_MEMORY_MIB', 'a number of MiB, such as 256, or "all"', text)
  }

  /** The options of `createSystem` whose defaults differ in development mode. */
  development(): { readonly clientErrors?: 'all' } {
    return this.read('NODE_ENV') === 'development' ? { clientErrors: 'all' } : {}
  }

  /** The origins of the pages that may connect. */
  origins(port: number): string[] {
    const listed = listOf(this.read('ORIGIN'))
    const hosts = ['localhost', '127.0.0.1', ...(this.#usesIpv6 ? ['[::1]'] : [])]
    const addresses = listed.length > 0 ? listed : hosts.map((host) => `http://${host}:${port}`)
    return addresses.map((address) => {
      const origin = originOf(address)
      if (origin !== null) return origin
      throw this.invalid('ORIGIN', 'an address such as https://chat.example.org', address)
    })
  }

  /** @param portSetting the setting of the port for other nodes */
  seeds(portSetting: string): string[] {
    const seeds = [...new Set(listOf(this.read('SEEDS')))]
    for (const seed of seeds) this.#checkAddress('SEEDS', seed, portSetting)
    return seeds
  }

  nodeEndpoint(portSetting: string): NodeEndpoint {
    const endpoint = { host: this.host(), port: this.port(portSetting, 7001) }
    const advertise = this.read('ADVERTISE')
    if (advertise === undefined) return endpoint
    this.#checkAddress('ADVERTISE', advertise, portSetting)
    return { ...endpoint, advertise }
  }

  /** Other nodes cannot dial the address of all interfaces, or a port with TLS as one without. */
  checkAdvertised({ host, port, advertise }: NodeEndpoint, hasTls: boolean): void {
    if (hasTls && advertise?.startsWith('ws://'))
      throw this.invalid('ADVERTISE', 'an address that starts with wss://, because this node has TLS', advertise)
    if (advertise === undefined && ['0.0.0.0', '::'].includes(host))
      throw this.invalid('ADVERTISE', `the address that other nodes dial, such as ws://10.0.0.1:${port}`, undefined)
  }

  secret(): string[] | undefined {
    const secret = secretOf(this.read('TROUPE_SECRET'))
    if (secret === undefined) return undefined
    if (secret.some(isShort))
      throw this.invalid('TROUPE_SECRET', `at least ${MIN_SECRET_BYTES} bytes; ${GENERATE}`, 'a shorter secret')
    // `troupe node` and programs that read the variable themselves present it with the white space at its ends.
    const [untrimmed] = this.#env.TROUPE_SECRET!.split(',')
    return [...new Set([...secret, untrimmed!])]
  }

  missingSecret(portSetting: string): InvalidOptionError {
    const expected = `set, or strangers who reach ${portSetting} could join as nodes; ${GENERATE}`
    return this.invalid('TROUPE_SECRET', expected, undefined)
  }

  console(): ConsoleSettings {
    const port = this.port('CONSOLE_PORT', 0, 0)
    const token = this.read('CONSOLE_TOKEN')
    const allowActions = this.read('ALLOW_ACTIONS') === 'yes'
    if (token === undefined) return { host: '127.0.0.1', port, allowActions }
    // A token opens no interface on which the node does not listen anyway.
    const host = this.read('CONSOLE_HOST') ?? this.host()
    return { host: withoutBrackets(host), port, token, allowActions }
  }

  get #usesIpv6(): boolean {
    return isIPv6(withoutBrackets(this.read('HOST') ?? '')) || /^wss?:\/\/\[/.test(this.read('ADVERTISE') ?? '')
  }

  /** @returns null without any setting of TLS */
  tlsFiles(): TlsFiles | null {
    const cert = this.read('TROUPE_TLS_CERT')
    const key = this.read('TROUPE_TLS_KEY')
    const ca = this.read('TROUPE_TLS_CA')
    const serverName = this.read('TROUPE_TLS_NAME')
    if (cert !== undefined && key !== undefined) return { cert, key, ca, serverName }
    if ((cert ?? key ?? ca ?? serverName) === undefined) return null
    const missing = cert === undefined ? 'TROUPE_TLS_CERT' : 'TROUPE_TLS_KEY'
    throw this.invalid(missing, 'the path of a PEM file, because another TROUPE_TLS_ setting is set', undefined)
  }

  invalid(setting: string, expected: string, found: unknown): InvalidOptionError {
    return new InvalidOptionError(this.#where, setting, expected, found)
  }

  /** A setting that is empty counts as absent, because Compose passes unset variables that way. */
  read(setting: string): string | undefined {
    return this.#env[setting]?.trim() || undefined
  }

  #checkAddress(setting: string, address: string, portSetting: string): void {
    if (!/^wss?:\/\//.test(address) || !URL.canParse(address))
      throw this.invalid(
        setting,
        `the host and ${portSetting} of a node, such as ws://10.0.0.1:7001 or ws://[fd00::1]:7001`,
        address,
      )
  }
}

function withoutBrackets(host: string): string {
  return host.replace(/^\[(.*)\]$/, '$1')
}

/** Splits at commas and white space. */
export function listOf(text: string | undefined): string[] {
  return text?.match(/[^\s,]+/g) ?? []
}

/**
 * Splits the value of `TROUPE_SECRET`. A node uses the first secret, and accepts all, with and without the white space at their
 * ends.
 *
 * @throws {InvalidOptionError} if a comma leaves a part that is too short
 */
export function secretOf(text: string | undefined): string[] | undefined {
  if (!text) return undefined
  const secrets = text.split(',')
  const trimmed = secrets.map((one) => one.trim()).filter((one) => !isShort(one))
  const short = secrets.findIndex(isShort)
  if (short === -1 || secrets.length === 1) return [...new Set([...secrets, ...trimmed])]
  const expected = `secrets of at least ${MIN_SECRET_BYTES} bytes, which contain no comma because commas separate them; ${GENERATE}`
  throw new InvalidOptionError(
    'environment',
    'TROUPE_SECRET',
    expected,
    `a shorter secret in part ${short + 1} of ${secrets.length}`,
  )
}

function isShort(secret: string): boolean {
  return Buffer.byteLength(secret) < MIN_SECRET_BYTES
}

/** Names the setting in an error of `listen`. Returns other errors unchanged. */
export function listenError(error: Error, setting: string, { host, port }: Endpoint): Error {
  const cause = (error.cause ?? error) as NodeJS.ErrnoException
  if (cause.syscall !== 'listen' && cause.syscall !== 'getaddrinfo') return error
  const address = isIPv6(host) ? `[${host}]:${port}` : `${host}:${port}`
  if (cause.code === 'EADDRINUSE')
    return new AddressInUseError(address, { cause, wayOut: `stop that process, or set ${setting} to a free port` })
  const hostSetting = setting === 'CONSOLE_PORT' ? 'CONSOLE_HOST' : 'HOST'
  const wayOut =
    cause.code === 'EACCES' ? `${setting} to 1024 or above` : `${hostSetting} to an address of this machine`
  return new ListenError(address, `${cause.code}; set ${wayOut}`, { cause })
}
