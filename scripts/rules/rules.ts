import { posix } from 'node:path'
import { lineAt, type Source } from './source-scan.ts'

/**
 * The rules of this repository that no linter knows. Each takes the sources and returns what breaks it, as
 * `file:line: what is wrong; the way out`. Why each exists stands in ARCHITECTURE.md or CONTRIBUTING.md.
 */

/**
 * The host of a simulation, which may touch what code in it must not: it takes turns of the host's event loop and
 * looks at its clock between those of the run, and it replaces whatever no seed decides by a stand-in or an error.
 */
const SIMULATOR: ReadonlySet<string> = new Set([
  'packages/testkit/src/simulation/ambient-trap.ts',
  'packages/testkit/src/simulation/host.ts',
  'packages/testkit/src/simulation/stand-ins.ts',
])

/** Sources that share a file with other nodes by its path: a disk of the runtime belongs to one node alone. */
const NODE_FILES: ReadonlySet<string> = new Set([
  'packages/core/src/cluster/node/file-lease.ts',
  'packages/core/src/cluster/node/seeds.ts',
])

/** Entry points that tie a strategy to a real engine: they may do I/O, and import their engine and Node. */
const ADAPTERS: ReadonlySet<string> = new Set([
  'packages/data/src/rows/files/lmdb-file.ts',
  'packages/data/src/rows/files/lmdb-folder.ts',
  'packages/data/src/rows/files/lmdb.ts',
  'packages/strategies/src/caching/stores/lmdb.ts',
  'packages/strategies/src/caching/stores/memcached.ts',
  'packages/strategies/src/caching/stores/redis.ts',
  'packages/strategies/src/caching/stores/redis/connection.ts',
  'packages/strategies/src/caching/stores/server-store.ts',
])

/** The imports that a package may have besides its own files. Tests and contract suites may import anything. */
const DIRECTIONS: Record<string, { allowed: (specifier: string) => boolean; wayOut: string }> = {
  core: {
    allowed: (specifier) => !specifier.startsWith('@troupe/'),
    wayOut: 'core imports no sibling; define the contract in core and let the sibling implement it',
  },
  'transport-memory': {
    allowed: (specifier) => /^@troupe\/core(\/internal)?$/.test(specifier),
    wayOut: 'this transport imports @troupe/core only',
  },
  'transport-ws': {
    allowed: (specifier) => /^(@troupe\/core(\/internal)?|ws|node:.*)$/.test(specifier),
    wayOut: 'this transport imports @troupe/core, ws and node: only',
  },
  'transport-nats': {
    allowed: (specifier) => /^(@troupe\/core(\/internal)?|@nats-io\/transport-node|node:.*)$/.test(specifier),
    wayOut: 'this transport imports @troupe/core, @nats-io/transport-node and node: only',
  },
  'socket.io': {
    allowed: (specifier) => /^(@troupe\/core(\/cluster|\/internal)?|socket\.io-adapter)$/.test(specifier),
    wayOut: 'this adapter imports @troupe/core and socket.io-adapter only',
  },
  strategies: {
    allowed: (specifier) => /^(@troupe\/core(\/internal)?|croner)$/.test(specifier),
    wayOut:
      'strategies decide and do no I/O: import @troupe/core and croner only, or make an adapter entry (ADAPTERS in scripts/rules/rules.ts)',
  },
  data: {
    allowed: (specifier) =>
      /^(@troupe\/(core|strategies)(\/|$)|react$|@langchain\/|sorted-btree(\/|$))/.test(specifier),
    wayOut:
      'data imports @troupe/core, @troupe/strategies, sorted-btree, react in react.ts, and @langchain/* in langgraph/',
  },
  workflows: {
    allowed: (specifier) => /^@troupe\/(core(\/internal|\/client)?|data(\/client|\/internal)?)$/.test(specifier),
    wayOut: 'workflows imports @troupe/core and @troupe/data only',
  },
  console: {
    allowed: (specifier) => /^(@troupe\/(core|(core|data|workflows)\/internal)|prom-client|node:.*)$/.test(specifier),
    wayOut:
      'console imports @troupe/core, the views of data and workflows, prom-client and node: only; other packages describe themselves by statusParts',
  },
  server: {
    allowed: (specifier) =>
      /^(@troupe\/(core(\/node-disk|\/internal)?|(console|data)(\/internal)?|transport-ws)|aws4fetch|saxes|node:.*)$/.test(
        specifier,
      ),
    wayOut: 'server imports @troupe/core, console, data and transport-ws, aws4fetch, saxes and node: only',
  },
  files: {
    allowed: (specifier) =>
      /^@troupe\/(core|console)\/internal$/.test(specifier) || !/\/internal$|^@troupe\/(cli|server)/.test(specifier),
    wayOut:
      'the file system uses the public API, the timeouts of core and the guard of the console, and neither cli nor server',
  },
  cli: {
    allowed: (specifier) =>
      /^(@troupe\/(core(\/node-disk|\/internal)?|console(\/internal)?|data(\/postgres|\/internal)?|(files|server)(\/internal)?|testkit(\/internal)?|transport-ws)|commander|edn-data|pg|node:.*)$/.test(
        specifier,
      ),
    wayOut:
      'cli imports @troupe/core, console, data, files, server, testkit and transport-ws, commander, edn-data, pg and node: only',
  },
  testkit: {
    allowed: (specifier) => !specifier.startsWith('ws') && !specifier.startsWith('rxjs') && isTestkitSibling(specifier),
    wayOut: 'testkit imports @troupe/core, @troupe/transport-memory and @troupe/strategies',
  },
}

function isTestkitSibling(specifier: string): boolean {
  return !specifier.startsWith('@troupe/') || /^@troupe\/(core|transport-memory|strategies)(\/|$)/.test(specifier)
}

export function directions(sources: readonly Source[]): string[] {
  return each(sources, (source, report) => {
    const name = packageOf(source.path)
    if (name === undefined) return
    const direction = DIRECTIONS[name]
    for (const { specifier, line } of source.imports) {
      // The three private entries of core count as one.
      const entry = specifier.replace(/(?<=^@troupe\/core\/internal)\/\w+$/, '')
      if (specifier.startsWith('.')) {
        const home = `packages/${name}/`
        const target = resolve(source, specifier)
        // A test may check what a build script makes of its package.
        const isTestOfScript = source.path.endsWith('.test.ts') && target.startsWith('scripts/')
        if (!target.startsWith(home) && !isTestOfScript)
          report(line, `${specifier} leaves ${home}; import the package by its name`)
      } else if (isTest(source.path)) {
        // anything
      } else if (ADAPTERS.has(source.path)) {
        if (specifier.startsWith('@troupe/') && !/^@troupe\/core(\/internal|\/node-disk)?$/.test(entry))
          report(line, `an adapter imports ${specifier}; of ours it may import @troupe/core only`)
      } else if (direction === undefined)
        report(line, `packages/${name} has no line in DIRECTIONS; add one to scripts/rules/rules.ts`)
      else if (!direction.allowed(entry)) report(line, `${name} imports ${specifier}; ${direction.wayOut}`)
    }
  })
}

const CORE = 'packages/core/src'
const FILES = 'packages/files/src'
const DATA = 'packages/data/src'

type Floors = readonly (readonly string[])[]

/**
 * The floors of a package, from the bottom. A folder or file imports only from lower floors. `.` stands for the files at the top of
 * `src` that are not listed: the entry points.
 */
const FLOORS: Readonly<Record<string, Floors>> = {
  [CORE]: [
    ['host'],
    ['kernel'],
    ['codec'],
    ['system'],
    ['network'],
    ['cluster'],
    ['operations'],
    ['system-options.ts'],
    ['create-system.ts', 'browser'],
    ['threads', 'rx', 'internal'],
    ['.'],
  ],
  [DATA]: [
    ['time'],
    ['rows'],
    ['shards'],
    ['engine', 'embedded'],
    ['local'],
    ['keyspace'],
    ['entities'],
    ['dropped', 'groups'],
    ['backup'],
    ['store'],
    ['.'],
    ['langgraph'],
  ],
  [FILES]: [
    ['model'],
    ['names', 'blocks'],
    ['maintenance'],
    ['file-system.ts'],
    ['gateway', 'join.ts', 'library.ts'],
    ['nodes'],
    ['.'],
  ],
}

/** Circles of imports between files, imports from a higher floor, and in packages/data also circles between directories. */
export function cycles(sources: readonly Source[]): string[] {
  const below = (root: string): Source[] => sources.filter(({ path }) => path.startsWith(`${root}/`) && !isTest(path))
  const upward = Object.entries(FLOORS).flatMap(([root, floors]) => upwardImports(below(root), root, floors))
  return [...fileCycles(sources), ...upward, ...directoryCycles(below(DATA))]
}

function upwardImports(sources: readonly Source[], root: string, floors: Floors): string[] {
  const floorOf = (part: string): number => floors.findIndex((parts) => parts.includes(part))
  const partOf = (path: string): string => {
    const [first = '', ...inside] = posix.relative(root, path).split('/')
    return inside.length > 0 || floorOf(first) !== -1 ? first : '.'
  }
  return each(sources, (source, report) => {
    const own = partOf(source.path)
    if (floorOf(own) === -1) return report(1, `${own}/ has no floor; add it to FLOORS in scripts/rules/rules.ts`)
    for (const { specifier, line } of source.imports) {
      if (!specifier.startsWith('.')) continue
      const other = partOf(resolve(source, specifier))
      const isLower = floorOf(other) !== -1 && floorOf(other) < floorOf(own)
      if (other !== own && !isLower)
        report(line, `${own} imports ${specifier}, which is not on a lower floor; move what both need to a lower one`)
    }
  })
}

/** Each directory is one node, apart from the directories in it. A type import counts like any other. */
function directoryCycles(sources: readonly Source[]): string[] {
  /** The first import that leads from one directory to another. */
  const imports = new Map<string, Map<string, string>>()
  for (const source of sources) {
    const from = posix.dirname(source.path)
    const targets = imports.getOrInsert(from, new Map())
    for (const { specifier, line } of source.imports) {
      const to = posix.dirname(resolve(source, specifier))
      if (specifier.startsWith('.') && to !== from && !targets.has(to))
        targets.set(to, `${source.path}:${line} imports ${specifier}`)
    }
  }
  return circlesOf(imports.keys(), (directory) => imports.get(directory)?.keys() ?? []).map((circle) => {
    const steps = circle.slice(1).map((to, i) => imports.get(circle[i]!)!.get(to))
    return `circle of directories: ${steps.join(', ')}; move a file, or what both directories need`
  })
}

/**
 * Files of one folder and of the folders in it may import types from each other: the alternative is an interface with a single
 * implementation. Between the folders of `src` a type import counts like any other, so they keep their order.
 */
function fileCycles(sources: readonly Source[]): string[] {
  const byPath = new Map(sources.map((source) => [source.path, source]))
  const importsOf = (path: string): string[] => {
    const source = byPath.get(path)
    if (source === undefined) return []
    return source.imports.flatMap(({ specifier, isType }) => {
      const target = resolve(source, specifier)
      return specifier.startsWith('.') && !(isType && areaOf(target) === areaOf(path)) ? target : []
    })
  }
  return circlesOf(byPath.keys(), importsOf).map(
    (circle) =>
      `circle of imports: ${circle.join(' -> ')}; move what both need to a third file, or use \`import type\` within a folder`,
  )
}

/** Finds circles by a depth-first search: none only if the graph has none. Each ends with its first node. */
function circlesOf(nodes: Iterable<string>, next: (node: string) => Iterable<string>): string[][] {
  const done = new Set<string>()
  const stack: string[] = []
  const circles: string[][] = []
  const visit = (node: string): void => {
    const at = stack.indexOf(node)
    if (at !== -1) return void circles.push([...stack.slice(at), node])
    if (done.has(node)) return
    stack.push(node)
    for (const target of next(node)) visit(target)
    stack.pop()
    done.add(node)
  }
  for (const node of nodes) visit(node)
  return circles
}

/** The folder of `src` that a file is in, however deep; for any other file, the folder it stands in. */
function areaOf(path: string): string {
  return /^packages\/[^/]+\/src\/[^/]+(?=\/)/.exec(path)?.[0] ?? posix.dirname(path)
}

const GLOBAL = String.raw`(?:(?<![.\w$#])|(?<=\bglobalThis\.))`
const AMBIENT: readonly (readonly [name: RegExp, wayOut: string])[] = [
  [
    /(?<![.\w$#])(?:new\s+Date\b(?!\s*\(\s*[^)\s])|(?<!new\s+)Date\s*[.(])/g,
    'take the time from clock.now() or clock.wall()',
  ],
  [new RegExp(`${GLOBAL}performance\\s*\\.`, 'g'), 'take the time from clock.now()'],
  [/\bprocess\s*\.\s*hrtime\b/g, 'take the time from clock.now()'],
  [/\bMath\s*\.\s*random\b/g, 'draw from the injected random'],
  [new RegExp(`${GLOBAL}(?:crypto\\s*\\.|getRandomValues\\b)`, 'g'), 'draw from the injected random'],
  [
    new RegExp(`${GLOBAL}set(?:Timeout|Interval|Immediate)\\b`, 'g'),
    'use timers of the runtime, or context.after and context.every',
  ],
  [new RegExp(`${GLOBAL}queueMicrotask\\b`, 'g'), 'use defer of the runtime'],
  [/\bprocess\s*\.\s*nextTick\b/g, 'use defer of the runtime'],
  [/\bAbortSignal\s*\.\s*timeout\b/g, 'use timers of the runtime with an AbortController'],
  [
    new RegExp(`${GLOBAL}(?:WeakRef|FinalizationRegistry)\\b`, 'g'),
    'collection is not deterministic: end lifetimes by hand',
  ],
]
const AMBIENT_MODULES: readonly (readonly [specifier: RegExp, wayOut: string])[] = [
  [/^nanoid(\/|$)/, 'use ids of the runtime'],
  [/^(node:)?crypto$/, 'use random or ids of the runtime'],
  [/^(node:)?fs(\/|$)/, 'use disk of the runtime'],
  [/^(node:)?(timers|perf_hooks)(\/|$)/, 'use timers and clock of the runtime'],
]

/** Time, chance, timers and files reach the code through the runtime seam only: else no run could be replayed. */
export function ambient(sources: readonly Source[]): string[] {
  const free = (path: string): boolean =>
    packageOf(path) === undefined ||
    path.startsWith('packages/core/src/host/') ||
    path.startsWith('packages/transport-ws/') ||
    path.startsWith('packages/console/') ||
    path.startsWith('packages/cli/') ||
    path.startsWith('packages/server/') ||
    path.startsWith('packages/files/') ||
    ADAPTERS.has(path) ||
    NODE_FILES.has(path) ||
    isThreads(path) ||
    SIMULATOR.has(path) ||
    isTest(path)
  return each(sources, (source, report) => {
    if (free(source.path)) return
    for (const [name, wayOut] of AMBIENT) {
      for (const match of source.code.matchAll(name))
        report(lineAt(source.code, match.index), `${match[0].trim()} is ambient; ${wayOut}`)
    }
    for (const { specifier, line } of source.imports) {
      for (const [module, wayOut] of AMBIENT_MODULES)
        if (module.test(specifier)) report(line, `${specifier} is ambient; ${wayOut}`)
    }
  })
}

/** Any `**` but a square, or a power of 2 or 1024. Give those a whole exponent, so that they are exact. */
const POWER = /(?<!(?<![\w.])(?:2n?|1024) )\*\*(?! 2(?![\w.]))|\bMath\.pow\b/g
/** The functions that engines may round as they like, except those whose results power.test.ts pins. */
const APPROXIMATED = /\bMath\.(?:a?(?:sin|cos|tan)h?|atan2|expm1|log1p|log10|hypot)\b/g

/** A seed has the same hash on each release of Node, so code that simulations run avoids arithmetic that may differ in a bit. */
export function rounding(sources: readonly Source[]): string[] {
  return each(sources, ({ path, code }, report) => {
    if (packageOf(path) === undefined && !path.startsWith('sim/')) return
    if (path.endsWith('.test.ts') || path.startsWith('packages/testkit/src/explorer/space-time')) return
    for (const match of code.matchAll(POWER))
      report(
        lineAt(code, match.index),
        `${match[0]} differs between releases of Node; use power of @troupe/core/internal/kernel`,
      )
    for (const match of code.matchAll(APPROXIMATED))
      report(
        lineAt(code, match.index),
        `${match[0]} may differ between releases of Node; pin it in power.test.ts, and allow it in APPROXIMATED`,
      )
  })
}

/**
 * cbor-x stands behind one file, ws behind one package, rxjs and what Node has behind entries of core: each can
 * be replaced in one place, and whoever imports core alone loads neither rxjs nor anything of Node.
 */
export function wrapped(sources: readonly Source[]): string[] {
  return each(sources, (source, report) => {
    const name = packageOf(source.path)
    if (name === undefined) return
    for (const { specifier, line } of source.imports) {
      if (name === 'core' && !isTest(source.path)) {
        if (
          specifier.startsWith('node:') &&
          source.path !== NODE_DISK &&
          source.path !== FILE_LOCK &&
          !isNodeCluster(source.path) &&
          !isThreads(source.path)
        )
          report(
            line,
            `${specifier} in core belongs into ${NODE_DISK}, ${NODE_CLUSTER} or ${THREADS}; the rest of core runs in browsers too`,
          )
        const target = specifier.startsWith('.') ? resolve(source, specifier) : ''
        if (isNodeCluster(target) && !isNodeCluster(source.path))
          report(
            line,
            `${specifier} would load parts of Node with core; it is for those who import the entry node-cluster`,
          )
        if (isThreads(target) && !isThreads(source.path))
          report(line, `${specifier} would load parts of Node with core; it is for those who import the entry threads`)
        const isForNode = [NODE_DISK_ENTRY, NODE_DISK].includes(source.path) || isNodeCluster(source.path)
        if ((target === NODE_DISK || target === FILE_LOCK || target === NODE_DISK_ENTRY) && !isForNode)
          report(line, `${specifier} would load node:fs with core; it is for those who import the entry node-disk`)
      }
      if (isModule(specifier, 'cbor-x') && source.path !== CBOR_X && !isTest(source.path))
        report(line, `cbor-x has one user, ${CBOR_X}; use the codec, or DataCodec`)
      if (isModule(specifier, 'ws') && name !== 'transport-ws')
        report(line, 'ws is used by transport-ws only; take a transport')
      if (source.path.endsWith('.test.ts') || isRx(source.path)) continue
      if (isModule(specifier, 'rxjs'))
        report(line, `rxjs is used by ${RX} of core only; what others need of it belongs there`)
      if (specifier.startsWith('.') && isRx(resolve(source, specifier)))
        report(line, `${specifier} would load rxjs with core; let ${RX} import what it needs, not the other way`)
    }
  })
}

const CBOR_X = 'packages/core/src/codec/cbor.ts'
const RX = 'packages/core/src/rx'
const NODE_DISK = 'packages/core/src/host/node-disk.ts'
const FILE_LOCK = 'packages/core/src/host/file-lock.ts'
/** Seeds and a lease of the host: what they ask is outside of any run, as a transport over sockets is. */
const NODE_CLUSTER = 'packages/core/src/cluster/node'
const NODE_CLUSTER_ENTRY = 'packages/core/src/node-cluster.ts'
const NODE_DISK_ENTRY = 'packages/core/src/node-disk.ts'

function isNodeCluster(path: string): boolean {
  return path === NODE_CLUSTER_ENTRY || path.startsWith(`${NODE_CLUSTER}/`)
}

/** Worker threads, which only a runtime with `hasThreads` starts. */
const THREADS = 'packages/core/src/threads'

function isThreads(path: string): boolean {
  return path === `${THREADS}.ts` || path.startsWith(`${THREADS}/`)
}

function isRx(path: string): boolean {
  return path === `${RX}.ts` || path.startsWith(`${RX}/`)
}

/** Ways around the type checker. The one allowed, `@ts-expect-error`, is what a must-fail type case is made of. */
export function escapes(sources: readonly Source[]): string[] {
  return each(sources, (source, report) => {
    for (const match of source.code.matchAll(/\bas\s+any\b|<any>/g)) {
      report(lineAt(source.code, match.index), `${match[0]} switches types off; use unknown and narrow it`)
    }
    for (const { text, line } of source.comments) {
      const found = /^(?:\/\/|\/\*)[\s*]*(@ts-(?:ignore|nocheck|expect-error))/.exec(text)?.[1]
      if (found === undefined || (found === '@ts-expect-error' && source.path.endsWith('.test.ts'))) continue
      report(line, `${found} hides an error; mend the type, or move a case that must fail to a test`)
    }
  })
}

/** Node runs the sources as they are, so an import names the file that exists. Only the scripts of pages are `.js`. */
export function extensions(sources: readonly Source[]): string[] {
  return each(sources, (source, report) => {
    for (const { specifier, line } of source.imports) {
      if (specifier.startsWith('.') && !/\.(tsx?|mjs|json)$|\/page\/[\w-]+\.js$/.test(specifier))
        report(line, `${specifier} has no extension Node can run; write .ts`)
    }
  })
}

/** A forgotten `.only` would leave the file's other tests out without a word. */
export function exclusive(sources: readonly Source[]): string[] {
  return each(sources, (source, report) => {
    if (!source.path.endsWith('.test.ts')) return
    for (const match of source.code.matchAll(/\btest(?:\.\w+)*\.only\b/g)) {
      report(lineAt(source.code, match.index), 'test.only leaves the other tests out; remove it')
    }
  })
}

function each(
  sources: readonly Source[],
  rule: (source: Source, report: (line: number, problem: string) => void) => void,
): string[] {
  const problems: string[] = []
  for (const source of sources) rule(source, (line, problem) => problems.push(`${source.path}:${line}: ${problem}`))
  return problems
}

function packageOf(path: string): string | undefined {
  return /^packages\/([^/]+)\/src\//.exec(path)?.[1]
}

function isTest(path: string): boolean {
  return /\.(test|contract|browser)\.ts$|\/src\/testing(\/|\.ts$)/.test(path)
}

function isModule(specifier: string, name: string): boolean {
  return specifier === name || specifier.startsWith(`${name}/`)
}

function resolve(source: Source, specifier: string): string {
  return posix.join(posix.dirname(source.path), specifier)
}
