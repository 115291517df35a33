import { FileSystemError } from '../../model/file-system-error.ts'
import { pathOfName } from '../../names/file-name.ts'
import { covers } from '../../names/locks.ts'
import type { Entry, Folder } from '../../names/names.ts'
import type { Lock } from '../../names/rows.ts'
import { CHECKSUMS, parseTime } from './owncloud.ts'
import { DAV, type Element, emptyElement, escapeXml } from './xml.ts'

/** A property by its namespace and name. */
type Name = Pick<Element, 'namespace' | 'name'>

/** The request of a PROPFIND: `names` without values, or properties, and all others with `isAll`. */
export type Wanted = 'names' | { readonly isAll: boolean; readonly properties: readonly Name[] }

type LiveProperty = (entry: Entry | Folder, locks: readonly Lock[]) => string | undefined

/** The properties that the gateway knows by itself, all in the namespace of WebDAV. Undefined if there is none. */
const LIVE: ReadonlyMap<string, LiveProperty> = new Map<string, LiveProperty>([
  ['resourcetype', (entry) => ('sha256' in entry ? '' : '<D:collection/>')],
  ['getcontentlength', (entry) => ('sha256' in entry ? String(entry.sizeBytes) : undefined)],
  ['getcontenttype', (entry) => ('sha256' in entry ? escapeXml(entry.type) : undefined)],
  ['getetag', (entry) => ('sha256' in entry ? `"${entry.sha256}"` : undefined)],
  [
    'getlastmodified',
    ({ name, modifiedMs }) => (name !== '' || modifiedMs > 0 ? new Date(modifiedMs).toUTCString() : undefined),
  ],
  [
    'lockdiscovery',
    ({ name }, locks) =>
      locks
        .filter((lock) => covers(lock, name))
        .map(activeLock)
        .join(''),
  ],
  [
    'supportedlock',
    () =>
      ['exclusive', 'shared']
        .map((scope) => `<D:lockentry><D:lockscope><D:${scope}/></D:lockscope>${WRITE}</D:lockentry>`)
        .join(''),
  ],
])
const WRITE = '<D:locktype><D:write/></D:locktype>'

/** @throws {FileSystemError} BAD_REQUEST @see RFC 4918, section 14.20 */
export function wantedOf(request: Element | undefined): Wanted {
  if (request === undefined) return { isAll: true, properties: [] }
  const child = (name: string): Element | undefined =>
    request.children.find((element) => element.namespace === DAV && element.name === name)
  if (request.namespace === DAV && request.name === 'propfind') {
    if (child('propname') !== undefined) return 'names'
    if (child('allprop') !== undefined) return { isAll: true, properties: distinct(child('include')?.children ?? []) }
    const properties = child('prop')?.children
    if (properties !== undefined) return { isAll: false, properties: distinct(properties) }
  }
  const advice = 'Send <propfind xmlns="DAV:"> with allprop, propname or prop in it.'
  throw new FileSystemError('BAD_REQUEST', 'the body is not a valid propfind element', advice)
}

/** Checksums may need a read of the file, so `allprop` leaves them out. */
export function wantsChecksums(wanted: Wanted): boolean {
  return wanted !== 'names' && wanted.properties.some((property) => keyOf(property) === CHECKSUMS)
}

/** Properties that one request may name. The answer repeats them, with their namespaces, for each entry of a folder. */
const MAX_NAMED = 256

/** The last element of each name. @throws {FileSystemError} BAD_REQUEST for too many */
function distinct(properties: readonly Element[]): readonly Element[] {
  checkCount(properties.length)
  return [...new Map(properties.map((property) => [keyOf(property), property])).values()]
}

function checkCount(count: number): void {
  if (count <= MAX_NAMED) return
  const advice = `Name at most ${MAX_NAMED} properties in one request.`
  throw new FileSystemError('BAD_REQUEST', 'the request names too many properties', advice)
}

/** The answer for one file or folder. */
export function describe(entry: Entry | Folder, wanted: Wanted, locks: readonly Lock[]): string {
  const found: string[] = []
  const missing: string[] = []
  const live = new Map<string, string>()
  for (const [name, read] of LIVE) {
    const isWanted = wanted === 'names' || wanted.isAll || wanted.properties.some((one) => one.name === name)
    const text = isWanted ? read(entry, locks) : undefined
    if (text !== undefined) live.set(name, text)
  }
  if (wanted === 'names') {
    found.push(...Array.from(live.keys(), (name) => emptyElement(DAV, name)))
    for (const key of Object.keys(entry.properties)) {
      const { namespace, name } = nameOfKey(key)
      found.push(emptyElement(namespace, name))
    }
  } else {
    if (wanted.isAll) {
      found.push(...Array.from(live, ([name, text]) => `<D:${name}>${text}</D:${name}>`))
      found.push(...Object.values(entry.properties))
    }
    for (const { namespace, name } of wanted.properties) {
      const text = namespace === DAV ? live.get(name) : undefined
      const key = keyOf({ namespace, name })
      if (text !== undefined) found.push(`<D:${name}>${text}</D:${name}>`)
      else if (Object.hasOwn(entry.properties, key)) found.push(entry.properties[key]!)
      else missing.push(emptyElement(namespace, name))
    }
  }
  // `include` may name a property that `allprop` has too.
  const groups = [
    propstat([...new Set(found)], '200 OK'),
    missing.length === 0 ? '' : propstat(missing, '404 Not Found'),
  ]
  return responseOf(entry.name, groups.join(''))
}

/** A change of properties as the file system takes it, and the answer to it. */
export interface PropertyUpdate {
  /** Null removes a property. Undefined if the change is refused as a whole. */
  readonly change: Readonly<Record<string, string | null>> | undefined
  readonly modifiedMs?: number | undefined
  answer(name: string): string
}

/** Properties that set the modification time, and are not stored. */
const TIMES: ReadonlySet<string> = new Set(['{DAV:}lastmodified', '{DAV:}getlastmodified'])
/** This one sets the time too. Windows reads it back, so it is also stored. */
const WINDOWS_TIME = '{urn:schemas-microsoft-com:}Win32LastModifiedTime'

/** Reads a date such as `Sun, 06 Nov 1994 08:49:37 GMT`. */
function parseDate(text: string): number | undefined {
  const ms = /^\w{3}, \d\d? \w{3} [1-9]\d{3} \d\d:\d\d:\d\d (GMT|UTC)$/.test(text) ? Date.parse(text) : Number.NaN
  return Number.isNaN(ms) ? undefined : ms
}

/** @throws {FileSystemError} BAD_REQUEST @see RFC 4918, section 9.2 */
export function updateOf(request: Element | undefined): PropertyUpdate {
  if (request?.namespace !== DAV || request.name !== 'propertyupdate') {
    const advice = 'Send <propertyupdate xmlns="DAV:"> with set or remove in it.'
    throw new FileSystemError('BAD_REQUEST', 'the body is not a propertyupdate element', advice)
  }
  const change = new Map<string, string | null>()
  const names: Name[] = []
  let modifiedMs: number | undefined
  for (const { namespace, name, children } of request.children) {
    if (namespace !== DAV || (name !== 'set' && name !== 'remove')) continue
    const props = children.filter((child) => child.namespace === DAV && child.name === 'prop')
    for (const property of props.flatMap((prop) => prop.children)) {
      checkCount(names.push(property))
      const key = keyOf(property)
      const text = name === 'set' ? property.xml.replace(/<[^<>]*>/g, '').trim() : undefined
      if (text !== undefined && key === WINDOWS_TIME) modifiedMs = parseDate(text) ?? modifiedMs
      if (text !== undefined && TIMES.has(key)) modifiedMs = parseDate(text) ?? parseTime(text)
      // rclone repeats the checksum with a new time. A stored one would outlive the content.
      else if (key !== CHECKSUMS) change.set(key, name === 'set' ? property.xml : null)
    }
  }
  const isProtected = ({ namespace, name }: Name): boolean =>
    namespace === DAV && LIVE.has(name) && change.has(keyOf({ namespace, name }))
  const listed = (some: readonly Name[]): string[] => some.map(({ namespace, name }) => emptyElement(namespace, name))
  const refused = names.filter(isProtected)
  if (refused.length === 0)
    return {
      change: Object.fromEntries(change),
      modifiedMs,
      answer: (name) => responseOf(name, propstat(listed(names), '200 OK')),
    }
  const others = names.filter((name) => !isProtected(name))
  const reason = '<D:error><D:cannot-modify-protected-property/></D:error>'
  const groups = [propstat(listed(refused), '403 Forbidden', reason), propstat(listed(others), '424 Failed Dependency')]
  return { change: undefined, answer: (name) => responseOf(name, groups.join('')) }
}

export function activeLock({ name, token, isExclusive, isDeep, owner, expiresAtMs }: Lock): string {
  const scope = `<D:lockscope><D:${isExclusive ? 'exclusive' : 'shared'}/></D:lockscope>`
  const depth = `<D:depth>${isDeep ? 'infinity' : '0'}</D:depth>`
  // The time that is left: RFC 4918, section 14.29.
  const timeout = `<D:timeout>Second-${Math.max(0, Math.ceil((expiresAtMs - Date.now()) / 1000))}</D:timeout>`
  const places = `<D:locktoken>${href(token)}</D:locktoken><D:lockroot>${href(pathOfName(name))}</D:lockroot>`
  return `<D:activelock>${WRITE}${scope}${depth}${owner}${timeout}${places}</D:activelock>`
}

function responseOf(name: string, content: string): string {
  return `<D:response>${href(pathOfName(name))}${content}</D:response>\n`
}

function href(url: string): string {
  return `<D:href>${escapeXml(url)}</D:href>`
}

function propstat(properties: readonly string[], status: string, error = ''): string {
  if (properties.length === 0 && status !== '200 OK') return ''
  return `<D:propstat><D:prop>${properties.join('')}</D:prop><D:status>HTTP/1.1 ${status}</D:status>${error}</D:propstat>`
}

/** The name of a property in the file system: `{namespace}name`. */
function keyOf({ namespace, name }: Name): string {
  return `{${namespace}}${name}`
}

function nameOfKey(key: string): Name {
  const end = key.lastIndexOf('}')
  return { namespace: key.slice(1, end), name: key.slice(end + 1) }
}
