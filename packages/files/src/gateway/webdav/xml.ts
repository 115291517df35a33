import type { IncomingMessage, ServerResponse } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { FileSystemError } from '../../model/file-system-error.ts'
import { pathOfName } from '../../names/file-name.ts'
import { badRequest, bodyOf } from '../exchange.ts'

/** An element that a client sent. */
export interface Element {
  readonly namespace: string
  readonly name: string
  readonly children: readonly Element[]
  /** As it was written, with the namespaces and the language from around it: it may be put into another document. */
  readonly xml: string
}

export const DAV = 'DAV:'

/** Larger documents are refused, in bytes, and deeper ones. */
const MAX_BYTES = 256 * 1024
const MAX_DEPTH = 32
/** Namespace declarations and languages around one element, and the characters of each. Every stored property repeats them. */
const MAX_INHERITED = 64
const MAX_INHERITED_LENGTH = 512

type Attribute = readonly [name: string, value: string]

/** An element whose end tag has not been read yet. */
interface OpenElement {
  readonly children: Element[]
  /** Its own namespace declarations and language, after those of its ancestors. */
  readonly inherited: readonly Attribute[]
  /** The position of its content. */
  readonly start: number
}

/** The document in the body of a request, undefined if it has none. @throws {FileSystemError} TOO_LARGE | BAD_REQUEST */
export async function readXml(request: IncomingMessage, response: ServerResponse): Promise<Element | undefined> {
  const advice = `Send at most ${MAX_BYTES} bytes.`
  const tooLarge = new FileSystemError('TOO_LARGE', 'the XML in the request is too large', advice)
  if (Number(request.headers['content-length'] ?? 0) > MAX_BYTES) throw tooLarge
  const bytes = await buffer(limited(bodyOf(request, response), tooLarge))
  return bytes.length === 0 ? undefined : parseXml(bytes)
}

async function* limited(body: AsyncIterable<Uint8Array>, error: Error): AsyncGenerator<Uint8Array> {
  let length = 0
  for await (const bytes of body) {
    length += bytes.length
    if (length > MAX_BYTES) throw error
    yield bytes
  }
}

/** Takes time and memory linear in the size of the document. @throws {FileSystemError} BAD_REQUEST */
export async function parseXml(bytes: Uint8Array): Promise<Element> {
  // Loaded with the first document: most clients send none.
  const saxes = await import('saxes')
  // The package is CommonJS, so a bundler may give it only a default export.
  const { SaxesParser } = saxes.default ?? saxes
  try {
    const text = new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes)
    // Answers are XML 1.0, and contain stored properties. Those must not have the control characters of XML 1.1.
    const parser = new SaxesParser({ xmlns: true, defaultXMLVersion: '1.0', forceXMLVersion: true })
    const root: Element[] = []
    const open: OpenElement[] = [{ children: root, inherited: [], start: 0 }]
    let declared: Attribute[] = []
    // Declared entities can make a short document very long.
    parser.on('doctype', () => {
      throw new Error('it has a DOCTYPE')
    })
    // Before `opentag`: by then the parser has joined each attribute with its namespace.
    parser.on('attribute', ({ name, value }) => {
      if (!isInherited(name)) return
      if (name.length + value.length > MAX_INHERITED_LENGTH)
        throw new Error(`a namespace or language has more than ${MAX_INHERITED_LENGTH} characters`)
      if (declared.push([name, value]) + open.at(-1)!.inherited.length > MAX_INHERITED)
        throw new Error(`more than ${MAX_INHERITED} namespaces are declared around one element`)
    })
    parser.on('opentag', () => {
      if (open.length > MAX_DEPTH) throw new Error(`its elements are nested more than ${MAX_DEPTH} deep`)
      const around = open.at(-1)!.inherited
      const inherited = declared.length === 0 ? around : [...around, ...declared]
      open.push({ children: [], inherited, start: parser.position })
      declared = []
    })
    parser.on('closetag', ({ name, local, uri, attributes, isSelfClosing }) => {
      const { children, inherited, start } = open.pop()!
      const end = isSelfClosing ? start : text.lastIndexOf('</', parser.position - 1)
      open.at(-1)!.children.push({
        namespace: uri,
        name: local,
        children,
        get xml() {
          const own = Object.values(attributes).map(({ name, value }): Attribute => [name, value])
          const written = Array.from(new Map([...inherited, ...own]), ([key, value]) => ` ${key}="${escapeXml(value)}"`)
          return `<${name}${written.join('')}>${text.slice(start, end)}</${name}>`
        },
      })
    })
    parser.write(text).close()
    return root[0]!
  } catch (error) {
    const advice = 'Send a well-formed document in UTF-8, without a DOCTYPE.'
    throw new FileSystemError('BAD_REQUEST', `the XML cannot be parsed: ${(error as Error).message}`, advice)
  }
}

/** Applies to the elements within as well. */
function isInherited(attribute: string): boolean {
  return attribute === 'xml:lang' || attribute === 'xmlns' || attribute.startsWith('xmlns:')
}

/** By the byte-order mark, or the XML declaration. */
function encodingOf(bytes: Uint8Array): string {
  const [first, second] = bytes
  if (first === 0xfe && second === 0xff) return 'utf-16be'
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  const start = String.fromCharCode(...bytes.subarray(0, 100))
  const declared = /^<\?xml\s[^>]*encoding\s*=\s*["']([\w.-]+)/.exec(start)?.[1] ?? 'utf-8'
  // A declaration that can be read as ASCII is not in UTF-16, whatever it says.
  return /^utf-?16/i.test(declared) ? 'utf-8' : declared
}

const ESCAPES: ReadonlyMap<string, string> = new Map([
  ['&', '&amp;'],
  ['<', '&lt;'],
  ['>', '&gt;'],
  ['"', '&quot;'],
  // A parser turns these into spaces in the value of an attribute.
  ['\t', '&#9;'],
  ['\n', '&#10;'],
  ['\r', '&#13;'],
])

export function escapeXml(text: string): string {
  return text.replace(/[&<>"\t\n\r]/g, (character) => ESCAPES.get(character)!)
}

/** An element without content, to name a property. */
export function emptyElement(namespace: string, name: string): string {
  return namespace === DAV ? `<D:${name}/>` : `<${name} xmlns="${escapeXml(namespace)}"/>`
}

/** Begins each answer: `D:` is the namespace of WebDAV in it. */
export const XML_START = '<?xml version="1.0" encoding="utf-8"?>\n'
export const XML_TYPE = 'application/xml; charset=utf-8'

export function answerXml(response: ServerResponse, status: number, content: string): void {
  const body = `${XML_START}${content}\n`
  response.writeHead(status, { 'Content-Type': XML_TYPE, 'Content-Length': Buffer.byteLength(body) }).end(body)
}

/** The body for an error that WebDAV has an element for. @see RFC 4918, section 16 */
export function errorXml({ precondition }: FileSystemError): string | undefined {
  if (precondition === undefined) return undefined
  const { element, name } = precondition
  const content =
    name === undefined
      ? emptyElement(DAV, element)
      : `<D:${element}><D:href>${pathOfName(name)}</D:href></D:${element}>`
  return `${XML_START}<D:error xmlns:D="DAV:">${content}</D:error>\n`
}

type Depth = 0 | 1 | 'infinity'

/** @throws {FileSystemError} BAD_REQUEST */
export function depthOf({ headers }: IncomingMessage, fallback: Depth): Depth {
  const depth = String(headers.depth ?? fallback)
    .trim()
    .toLowerCase()
  if (depth === '0') return 0
  if (depth === '1') return 1
  if (depth === 'infinity') return depth
  throw badRequest(`the Depth header is ${JSON.stringify(depth)}`, 'Send 0, 1 or infinity.')
}
