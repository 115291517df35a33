import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { createSecureContext, type DetailedPeerCertificate } from 'node:tls'
import { InvalidOptionError } from '@troupe/core'
import { checkOptions, defined, is, type OptionCheck } from '@troupe/core/internal/kernel'

/** A certificate with its key, each as PEM in text or bytes. */
export interface TlsIdentity {
  /** The certificate of this node, with all certificates up to the root. Required to listen. */
  readonly cert?: string | Uint8Array
  /** The private key of `cert`. */
  readonly key?: string | Uint8Array
  /** The passphrase of `key`. Default: none. */
  readonly passphrase?: string
}

/** Certificates of a node. `cert` is used to listen and to dial. */
export interface TlsOptions extends TlsIdentity {
  /**
   * Another certificate to dial with, for authorities that issue separate ones for servers and clients. Default:
   * `cert`.
   */
  readonly client?: TlsIdentity
  /**
   * The name that the certificate of a node must have if it is dialled by IP address, so that one certificate serves
   * all nodes. Default: none, the certificate must have that address.
   */
  readonly serverName?: string
  /** Trusted roots, instead of those of Node. Required for `requestClientCert`. */
  readonly ca?: string | Uint8Array | readonly (string | Uint8Array)[]
  /** Whether clients need a certificate of `ca`. Default false. */
  readonly requestClientCert?: boolean
}

/** New certificates. `requestClientCert` cannot change while a node runs. */
export type TlsRenewal = Omit<TlsOptions, 'requestClientCert'>

const identityChecks: Readonly<Record<keyof TlsIdentity, OptionCheck>> = {
  cert: pem,
  key: pem,
  // Checked later, because this message would contain it.
  passphrase: is.anything,
}

const checks: Readonly<Record<keyof TlsOptions, OptionCheck>> = {
  ...identityChecks,
  client: is.object,
  serverName: (value) =>
    typeof value === 'string' && /^[\w.-]+$/.test(value) && isIP(value) === 0 ? null : 'a host name, not an IP address',
  ca: (value) =>
    Array.isArray(value) && value.length > 0 && value.every((one) => pem(one) === null) ? null : pem(value),
  requestClientCert: is.boolean,
}

/**
 * Checks certificates before they are used.
 *
 * @param listens whether they are used to listen
 * @throws {UnknownOptionError | InvalidOptionError} whose messages contain no key
 */
export function checkTls(tls: TlsOptions, listens: boolean): void {
  checkOptions('webSocketTransport.tls', tls, checks)
  if (tls.client !== undefined) checkOptions('webSocketTransport.tls.client', tls.client, identityChecks)
  for (const { cert, key, passphrase } of [tls, tls.client ?? {}]) {
    if (passphrase !== undefined && typeof passphrase !== 'string')
      throw invalid(tls, 'an object whose "passphrase" is a string')
    if ((cert === undefined) !== (key === undefined))
      throw invalid(tls, 'an object with both "cert" and "key", or neither')
  }
  if (listens && tls.cert === undefined) throw invalid(tls, 'an object with "cert" and "key" in order to listen')
  // With the roots of Node it would accept a certificate of any public authority.
  if (tls.requestClientCert === true && tls.ca === undefined)
    throw invalid(tls, 'an object with "ca" when "requestClientCert" is set')
  try {
    for (const context of [contextOf(tls), contextOf(toDial(tls))]) createSecureContext(context)
  } catch (error) {
    throw invalid(tls, `valid certificates (${error instanceof Error ? error.message : String(error)})`)
  }
  // These are the certificates that other nodes check.
  for (const { cert } of listens ? [tls, tls.requestClientCert ? toDial(tls) : tls] : []) {
    const validity = validityOf(cert!)
    if (Date.parse(validity.valid_to) < Date.now())
      throw invalid(tls, `valid certificates (the certificate of this node ${outdated(validity)}; renew it)`)
  }
}

type Validity = Pick<DetailedPeerCertificate, 'valid_from' | 'valid_to'>

function validityOf(cert: string | Uint8Array): Validity {
  const { validFrom, validTo } = new X509Certificate(buffer(cert) as string | Buffer)
  return { valid_from: validFrom, valid_to: validTo }
}

/** @returns the end of a sentence about a certificate; null if it is valid now */
function outdated({ valid_from, valid_to }: Validity): string | null {
  const [from, to] = [new Date(valid_from), new Date(valid_to)]
  if (to.getTime() < Date.now()) return `expired on ${to.toISOString()}`
  return from.getTime() > Date.now() ? `is valid only from ${from.toISOString()}` : null
}

/**
 * Names the certificate whose dates have failed a dial.
 *
 * @param code of the error of Node
 * @param shown by the other side
 */
export function outdatedIn(code: string, tls: TlsOptions | null, shown: DetailedPeerCertificate | null): string | null {
  const wayOut = 'renew it, or correct the clock'
  if (code === 'CERT_HAS_EXPIRED' || code === 'CERT_NOT_YET_VALID') {
    // A root is its own issuer.
    for (let one = shown; one !== null; one = one.issuerCertificate === one ? null : (one.issuerCertificate ?? null)) {
      const what =
        one === shown ? "the remote node's certificate" : `the certificate of its issuer "${one.subject?.CN}"`
      if (outdated(one) !== null) return `${what} ${outdated(one)}; ${wayOut}`
    }
  }
  const cert = tls === null ? undefined : toDial(tls).cert
  // A server that rejects a certificate ends the connection, with an alert or without a reason.
  const own =
    cert !== undefined && shown !== null && /^(ECONNRESET|EPIPE|ERR_SSL_.*ALERT)/.test(code)
      ? outdated(validityOf(cert))
      : null
  return own && `the certificate of this node ${own}; ${wayOut}`
}

/**
 * Whether the other side has rejected the certificate of this node, or its lack of one. A server of Node sends no alert for a
 * certificate that it has seen: it closes the connection after the handshake, without an answer.
 */
export function isOwnRefused(code: string, tls: TlsOptions | null, isAfterHandshake: boolean): boolean {
  if (/^ERR_SSL_.*ALERT_.*(CERTIFICATE|UNKNOWN_CA)/.test(code)) return true
  return isAfterHandshake && tls !== null && toDial(tls).cert !== undefined && /^(ECONNRESET|EPIPE)$/.test(code)
}

/**
 * @returns `tls` with the values of `next`
 * @throws {UnknownOptionError | InvalidOptionError} if they do not fit together, or the transport has none
 */
export function renewedTls(tls: TlsOptions | null, next: TlsRenewal, listens: boolean): TlsOptions {
  if (tls === null)
    throw new InvalidOptionError('webSocketTransport', 'tls', 'set at startup in order to be renewed', tls)
  const { requestClientCert: _, ...renewable } = checks
  checkOptions('renewTls', next, renewable)
  const renewed = { ...tls, ...defined(next) }
  checkTls(renewed, listens)
  return renewed
}

/** The options of Node to dial an address. */
export function dialOptionsOf(tls: TlsOptions, address: string): object {
  const isNamed = tls.serverName !== undefined && hasIp(address)
  return { ...contextOf(toDial(tls)), ...(isNamed && { servername: tls.serverName }) }
}

/** Whether the host of an address is an IP address. IPv6 has brackets there. */
function hasIp(address: string): boolean {
  return isIP(new URL(address).hostname.replace(/^\[(.*)\]$/, '$1')) !== 0
}

function toDial({ ca, client, ...own }: TlsOptions): TlsOptions {
  return { ...(client ?? own), ...(ca !== undefined && { ca }) }
}

/** `clientAuth` and `anyExtendedKeyUsage` (RFC 5280, 4.2.1.12). */
const CLIENT_USAGES: readonly string[] = ['1.3.6.1.5.5.7.3.2', '2.5.29.37.0']

/** The cause of an error of a TLS connection, if its text does not name it. @param code of the error of Node */
export function explained(code: string, tls: TlsOptions | null, address: string): string | null {
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID' && tls?.serverName === undefined && hasIp(address))
    return 'to connect by IP address to a node whose certificate has a host name, set tls.serverName to that name (TROUPE_TLS_NAME for startServer)'
  if (code === 'INVALID_PURPOSE') return "the remote node's certificate is not valid for server authentication"
  const cert = tls === null ? undefined : toDial(tls).cert
  // A server that rejects a certificate ends the connection without a reason.
  if (code !== 'ECONNRESET' || cert === undefined) return null
  // Despite its name, `keyUsage` has the extended usages. A certificate without them may be used for anything.
  const usages: readonly string[] | undefined = new X509Certificate(buffer(cert) as string | Buffer).keyUsage
  if (usages === undefined || usages.some((usage) => CLIENT_USAGES.includes(usage)))
    return "the remote node may have rejected this node's certificate, for example because it does not trust the issuer"
  return (
    'the certificate of this node is not valid for client authentication: ' +
    'add clientAuth to its extended key usage, or set another certificate as tls.client'
  )
}

/** The options of Node to listen. */
export function contextOf({ cert, key, passphrase, ca }: TlsOptions): object {
  const all = { cert: buffer(cert), key: buffer(key), passphrase, ca: Array.isArray(ca) ? ca.map(buffer) : buffer(ca) }
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined))
}

function buffer(value: unknown): unknown {
  return ArrayBuffer.isView(value) ? Buffer.from(value.buffer, value.byteOffset, value.byteLength) : value
}

function pem(value: unknown): string | null {
  const isOne = ArrayBuffer.isView(value) ? value.byteLength > 0 : typeof value === 'string' && value !== ''
  return isOne ? null : 'PEM data, as a string or bytes'
}

function invalid(tls: TlsOptions, expected: string): InvalidOptionError {
  return new InvalidOptionError('webSocketTransport', 'tls', expected, tls)
}
