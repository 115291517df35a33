import { hash, timingSafeEqual } from 'node:crypto'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, isIPv4, type Socket } from 'node:net'
import { hostname } from 'node:os'
import { isKnownHost } from '@troupe/console/internal'
import { sparingUnused } from '@troupe/core/internal/network'
import type { FileSystem } from '../file-system.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import { visible } from '../model/format.ts'
import { isFolderName, nameFromPath, pathOfName } from '../names/file-name.ts'
import { answerCluster } from './cluster-requests.ts'
import { answerDuringUpload, type Exchange, hasBody, parseTarget } from './exchange.ts'
import { FailedUploads } from './failed-uploads.ts'
import { answerDelete, answerGet, answerPut } from './file-requests.ts'
import { answerFolderJson } from './folder-json.ts'
import { answerFolderPage } from './folder-page.ts'
import { checkIf } from './webdav/if-header.ts'
import { WEBDAV_METHODS } from './webdav/requests.ts'
import { errorXml, XML_TYPE } from './webdav/xml.ts'

/** An HTTP server in front of the file system. */
export interface Gateway {
  /** As `http://127.0.0.1:4480`. */
  readonly url: string
  /** Ends when the requests under way are answered, or after `graceMs`. It does not wait for paused transfers. */
  close(graceMs?: number): Promise<void>
}

export interface GatewayOptions {
  /** 0 for any free port. */
  readonly port: number
  /** Default 127.0.0.1. An address beyond loopback requires a password. */
  readonly host?: string | undefined
  /** Each request must send it by HTTP Basic authentication, with any user name. */
  readonly password?: string | undefined
  /** Further host names, by which clients may call a gateway without a password on its own port. */
  readonly allowedHosts?: readonly string[] | undefined
  /** Serves HTTPS with this certificate chain and key, both in PEM. */
  readonly tls?: { readonly cert: string | Buffer; readonly key: string | Buffer } | undefined
  /** A request whose body makes no progress for this long gets 408. Default five minutes. */
  readonly stallMs?: number | undefined
}

/** Room for the longest name, percent-encoded, in the target and in the headers Destination and If. */
const MAX_HEADER_BYTES = 64 * 1024

/** A closing gateway ends a connection that moves no bytes for this time, in ms. Node may wait twice for a partial write. */
const PAUSE_MS = 2_000

/** @throws without a required password, and what `listen` says: EADDRINUSE, EACCES, ... */
export async function startGateway(files: FileSystem, options: GatewayOptions): Promise<Gateway> {
  const { port, host = '127.0.0.1', password, tls, stallMs = 300_000 } = options
  if (password?.trim() === '')
    throw new Error('the password of the gateway is empty: set FILES_PASSWORD to a long random text')
  if (password === undefined && !isLoopback(host))
    throw new Error(`a gateway on "${host}" requires a password: set FILES_PASSWORD, or set FILES_HOST to 127.0.0.1`)
  const digest = password === undefined ? undefined : digestOf(password)
  const ownNames = ownNamesOf(options.allowedHosts)
  const failedUploads = new FailedUploads()
  const open = new Set<ServerResponse>()
  const listener = (request: IncomingMessage, response: ServerResponse): void => {
    open.add(response)
    response.on('close', () => {
      open.delete(response)
      if (!server.listening) sparingUnused(sockets, () => server.closeIdleConnections())
    })
    if (hasBody(request)) response.setTimeout(stallMs, () => endIfStalled(request, response, stallMs))
    if (digest === undefined && isForeign(request, ownNames)) refuseHost(request, response)
    else if (digest === undefined || timingSafeEqual(digest, digestOf(passwordOf(request))))
      void answer({ files, request, response }, failedUploads)
    else askForPassword(request, response)
  }
  const limits = { maxHeaderSize: MAX_HEADER_BYTES }
  const server = tls === undefined ? createServer(limits, listener) : createTlsServer({ ...limits, ...tls }, listener)
  const sockets = new Set<Socket>()
  server.on(tls === undefined ? 'connection' : 'secureConnection', (socket: Socket) => {
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
  })
  // Each upload is judged before its client is told to send it.
  server.on('checkContinue', listener)
  // An upload takes as long as it takes; slow headers are cut off all the same, after a minute.
  server.requestTimeout = 0
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, host, resolve)
  })
  const { address, port: chosen, family } = server.address() as AddressInfo
  const url = `${tls === undefined ? 'http' : 'https'}://${family === 'IPv6' ? `[${address}]` : address}:${chosen}`
  return { url, close: (graceMs = 2_000) => close(server, open, sockets, graceMs) }
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || (isIPv4(host) && host.startsWith('127.'))
}

function ownNamesOf(allowed: readonly string[] = []): ReadonlySet<string> {
  const [short] = hostname().split('.')
  return new Set([hostname(), short!, `${short}.local`, ...allowed].map(canonical))
}

function canonical(name: string): string {
  return name.toLowerCase().replace(/\.$/, '')
}

/**
 * Whether a request may come from a page that has pointed its own name at this machine. Such a page must use the gateway's own port,
 * and the `Host` of a proxy has another.
 */
function isForeign({ headers, socket }: IncomingMessage, ownNames: ReadonlySet<string>): boolean {
  if (!headers.host) return false
  const [, name, port] = /^(.*?)(?::(\d+))?$/s.exec(headers.host)!
  const defaultPort = 'encrypted' in socket ? 443 : 80
  if (Number(port ?? defaultPort) !== socket.localPort) return false
  return !isKnownHost(canonical(name!)) && !ownNames.has(canonical(name!))
}

function refuseHost(request: IncomingMessage, response: ServerResponse): void {
  const message = `the gateway does not answer to ${JSON.stringify(request.headers.host)}`
  const advice = 'Use its IP address or localhost, or add that name to FILES_ALLOWED_HOSTS, or set FILES_PASSWORD.'
  refuse(request, response, new FileSystemError('FORBIDDEN', message, advice))
}

/**
 * Digests have one length, so the time of a comparison does not reveal the length of the password. White space at its ends does not
 * count, as in all settings, because a client may have read the same variable with it.
 */
function digestOf(password: string): Uint8Array {
  const significant = password.trim()
  return hash('sha256', significant, 'buffer')
}

/** Empty if the request has none. @see RFC 7617 */
function passwordOf({ headers }: IncomingMessage): string {
  const credentials = Buffer.from(/^Basic +(\S+)$/i.exec(headers.authorization ?? '')?.[1] ?? '', 'base64')
  const colon = credentials.indexOf(':')
  return colon < 0 ? '' : credentials.subarray(colon + 1).toString()
}

/** How long a refused client may continue to send a body, which is discarded, in ms. */
const LINGER_MS = 30_000

function refuse(request: IncomingMessage, response: ServerResponse, error: FileSystemError): void {
  const deadline = setTimeout(() => response.destroy(), LINGER_MS).unref()
  response.once('close', () => clearTimeout(deadline))
  answerError(request, response, error)
}

function askForPassword(request: IncomingMessage, response: ServerResponse): void {
  response.setHeader('WWW-Authenticate', 'Basic realm="Files", charset="UTF-8"')
  const message = `the password is ${request.headers.authorization === undefined ? 'missing' : 'wrong'}`
  const advice = 'Send the password of the gateway by HTTP Basic authentication, with any user name.'
  refuse(request, response, new FileSystemError('UNAUTHORIZED', message, advice))
}

function endIfStalled(request: IncomingMessage, response: ServerResponse, stallMs: number): void {
  // The client waits for the gateway, as during a scrub.
  if (request.complete) return
  // The upload waits for a busy link.
  if (request.readableLength > 0) return void response.setTimeout(stallMs)
  const advice = 'Nothing was stored. Send the request again.'
  answerError(request, response, new FileSystemError('REQUEST_TIMEOUT', 'the upload has stalled', advice))
  // The rest of the body must not complete the upload after this answer.
  request.socket.destroySoon()
}

async function answer(unnamed: Omit<Exchange, 'name' | 'query'>, failedUploads: FailedUploads): Promise<void> {
  const { request, response } = unnamed
  // Bytes are what their uploader says they are: no browser is to guess that some text is a page.
  response.setHeader('X-Content-Type-Options', 'nosniff')
  // Otherwise a browser guesses from the old time of a file that it stays fresh for months.
  response.setHeader('Cache-Control', 'no-cache')
  try {
    failedUploads.check(request, response)
    const { path, query } = parseTarget(request.url ?? '')
    // `OPTIONS *` asks for the server: RFC 9110, section 9.3.7.
    const name = path === '*' && request.method === 'OPTIONS' ? '' : nameFromPath(path)
    await route({ ...unnamed, name, query: new URLSearchParams(query) })
  } catch (error) {
    answerError(request, response, error)
  }
}

const METHODS = ['GET', 'HEAD', 'PUT', 'DELETE', 'OPTIONS', ...WEBDAV_METHODS.keys()].join(', ')

async function route(exchange: Exchange): Promise<void> {
  const { name, query, request, response } = exchange
  const method = request.method ?? ''
  if (name === '' && query.has('cluster') && /^(GET|HEAD|POST)$/.test(method)) return answerCluster(exchange)
  switch (method) {
    case 'GET':
    case 'HEAD':
      await checkIf(exchange)
      return isFolderName(name) ? answerListing(exchange) : answerGet(exchange)
    case 'PUT':
      if (!isFolderName(name)) return answerPut(exchange)
      throw new FileSystemError(
        'BAD_NAME',
        `a folder cannot be stored: ${pathOfName(name)}`,
        'Name a file, without a slash at the end, or make the folder with MKCOL.',
      )
    case 'DELETE':
      return answerDelete(exchange)
    case 'OPTIONS':
      // The last header is for Windows, which takes the server for another one without it.
      response.writeHead(200, { Allow: METHODS, DAV: '1, 2, 3', 'Content-Length': 0, 'MS-Author-Via': 'DAV' }).end()
      return
    default: {
      const answerWebDav = WEBDAV_METHODS.get(method)
      if (answerWebDav !== undefined) return answerWebDav(exchange)
      throw new FileSystemError('METHOD_NOT_ALLOWED', `the method ${method} is not allowed`, `Use one of ${METHODS}.`)
    }
  }
}

/** Lists a folder: a page for browsers, JSON with `?json` and for all other clients. */
function answerListing(exchange: Exchange): Promise<void> {
  const { query, request, response } = exchange
  response.setHeader('Vary', 'Accept')
  const isPage = !query.has('json') && (request.headers.accept ?? '').includes('text/html')
  return isPage ? answerFolderPage(exchange) : answerFolderJson(exchange)
}

async function close(
  server: Server,
  open: ReadonlySet<ServerResponse>,
  sockets: ReadonlySet<Socket>,
  graceMs: number,
): Promise<void> {
  // Otherwise a client sends further requests, until one is cut off.
  for (const response of open) if (!response.headersSent) response.setHeader('Connection', 'close')
  const closed = new Promise<void>((resolve) => sparingUnused(sockets, () => server.close(() => resolve())))
  for (const socket of sockets) socket.setTimeout(PAUSE_MS, () => socket.destroy())
  const deadline = setTimeout(() => server.closeAllConnections(), graceMs)
  await closed
  clearTimeout(deadline)
}

/** Answers with the status, code and advice of what was thrown. */
function answerError(request: IncomingMessage, response: ServerResponse, thrown: unknown): void {
  // The client is gone, or has half of the answer: it sees a connection that ends too early.
  if (request.destroyed && !request.complete) return void response.destroy()
  if (response.headersSent) return void response.destroy()
  const error = thrown instanceof FileSystemError ? thrown : internal(thrown)
  const { code, message, advice } = error
  const xml = takesXml(request) ? errorXml(error) : undefined
  const body = xml ?? `${visible(JSON.stringify({ error: { code, message, advice } }))}\n`
  if (error.status === 405) response.setHeader('Allow', METHODS.replace(`, ${request.method},`, ','))
  if (error.status === 503) response.setHeader('Retry-After', '2')
  response.statusCode = error.status
  response.setHeader('Content-Type', xml === undefined ? 'application/json' : XML_TYPE)
  response.setHeader('Content-Length', Buffer.byteLength(body))
  answerDuringUpload(request, response, body)
}

function takesXml({ method = '', headers: { accept = '' } }: IncomingMessage): boolean {
  return !accept.includes('json') && (WEBDAV_METHODS.has(method) || accept.includes('xml'))
}

function internal(thrown: unknown): FileSystemError {
  const message = Error.isError(thrown) ? thrown.message : String(thrown)
  return new FileSystemError('INTERNAL', message, 'This is a bug: please report it with the message.', {
    cause: thrown,
  })
}
