import type { IncomingMessage, ServerResponse } from 'node:http'
import { buffer } from 'node:stream/consumers'
import { FileSystemError } from '../../file-system-error.ts'
import { badRequest } from '../exchange.ts'
import { bodyOf } from '../request-body.ts'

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

async function parseXml(bytes: Uint8Array): Promise<Element> {
  // Loaded with the first document: most clients send none.
  const { SaxesParser } = await import('saxes')
  try {
    const text = new TextDecoder(encodingOf(bytes), { fatal: true }).decode(bytes)
    const parser = new SaxesParser({ xmlns: true })
    const root: Element[] = []
    const open: {
      readonly children: Element[]
      readonly scope: ReadonlyMap<string, string>
      readonly start: number
    }[] = [{ children: root, scope: new Map(), start: 0 }]
    // Declared entities can make a short document very long.
    parser.on('doctype', () => {
      throw new Error('it has a DOCTYPE')
    })
    parser.on('opentag', ({ attributes }) => {
      if (open.length > MAX_DEPTH) throw new Error(`it has more than ${MAX_DEPTH} elements in one another`)
      const scope = new Map(open.at(-1)!.scope)
      for (const { name, value } of Object.values(attributes)) if (isInherited(name)) scope.set(name, value)
      open.push({ children: [], scope, start: parser.position })
    })
    parser.on('closetag', ({ name, local, uri, attributes, isSelfClosing }) => {
      const { children, scope, start } = open.pop()!
      const own = Object.values(attributes).filter((attribute) => !isInherited(attribute.name))
      const written = [...scope, ...own.map((attribute) => [attribute.name, attribute.value] as const)]
        .map(([key, value]) => ` ${key}="${escapeXml(value)}"`)
        .join('')
      const inner = isSelfClosing ? '' : text.slice(start, text.lastIndexOf('</', parser.position - 1))
      open
        .at(-1)!
        .children.push({ namespace: uri, name: local, children, xml: `<${name}${written}>${inner}</${name}>` })
    })
    parser.write(text).close()
    return root[0]!
  } catch (error) {
    const advice = 'Send a well-formed document in UTF-8, without a DOCTYPE.'
    throw new FileSystemError('BAD_REQUEST', `the XML cannot be read: ${(error as Error).message}`, advice)
  }
}

/** Applies to the elements within as well. */
function isInherited(attribute: string): boolean {
  return attribute === 'xml:lang' || attribute === 'xmlns' || attribute.startsWith('xmlns:')
}

function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xfe && second === 0xff) return 'utf-16be'
  return first === 0xff && second === 0xfe ? 'utf-16le' : 'utf-8'
}

const ESCAPES: ReadonlyMap<string, string> = new Map([
  ['&', '&amp;'],
  ['<', '&lt;'],
  ['>', '&gt;'],
  ['"', '&quot;'],
])

export function escapeXml(text: string): string {
  return text.replace(/[&<>"]/g, (character) => ESCAPES.get(character)!)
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

type Depth = 0 | 1 | 'infinity'

/** @throws {FileSystemError} BAD_REQUEST */
export function depthOf({ headers }: IncomingMessage, fallback: Depth): Depth {
  const depth = String(headers.depth ?? fallback)
    .trim()
    .toLowerCase()
  if (depth === '0') return 0
  if (depth === '1') return 1
  if (depth === 'infinity') return depth
  throw badRequest(`the header Depth is ${JSON.stringify(depth)}`, 'Send 0, 1 or infinity.')
}
