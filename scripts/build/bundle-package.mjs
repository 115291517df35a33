// A step of `npm run prepare`: joins the modules and declarations that tsc has written into fewer files. Each file costs Node about a
// millisecond, and takes at least 4 kB of a disk. ARCHITECTURE.md describes the result.
import { isAbsolute, join, posix, relative, sep } from 'node:path'
// Unlike esbuild, Rollup keeps the names of classes.
import { rollup } from 'rollup'
import { dts } from 'rollup-plugin-dts'

/** A bundler can drop a whole module, but not every unused statement. So each module of these entry points keeps its own file. */
const FOR_PAGES = [
  './client',
  './transport-ws/browser',
  './transport-memory/port',
  './data/client',
  './workflows/client',
  './http-client',
  './react',
]
/** In characters. A larger file is divided by folders, so that its name in a stack trace means something. */
const LARGE_FILE = 120_000
const OUTPUT = { generatedCode: 'es2015', hoistTransitiveImports: false, minifyInternalExports: false }

/**
 * @param exports of package.json, with its internal entries
 * @param from the modules, in a folder for each package
 */
export async function bundlePackage(exports, from, dist) {
  const graph = await bundleCode(exports, from, dist)
  await bundleTypes(exports, from, dist, graph)
}

/**
 * Writes the code in two forms: for Node, and for the bundlers of pages. Each form has every module once, and never imports the other.
 *
 * @returns the {@link importGraph}
 */
async function bundleCode(exports, from, dist) {
  const entries = Object.entries(exports)
    .filter(([, { node }]) => node !== undefined)
    .map(([name, target]) => ({ name, module: inDist(target.default), forNode: inDist(target.node) }))
  const modules = entries.map(({ module }) => module)
  const pathOf = (id) => relative(from, id).replaceAll(sep, '/')
  const bundle = await read(modules, from, [selfImports(exports, '.js', from)])
  const graph = await importGraph(bundle, pathOf)
  const write = (roots, folder, entryFileNames) => {
    // Rollup itself places the modules that share a file with an entry point.
    const chunks = groupsOf(graph, roots).filter((group) => !modules.some((module) => group.includes(module)))
    return bundle.write({
      ...OUTPUT,
      dir: dist,
      entryFileNames,
      chunkFileNames: ({ moduleIds }) => `${folder}/${nameOf(graph, moduleIds.map(pathOf))}.js`,
      manualChunks: (id) => chunks.find((group) => group.includes(pathOf(id)))?.[0],
      onlyExplicitManualChunks: true,
    })
  }
  await write(modules, 'node/chunks', ({ name }) => entries.find(({ module }) => module === name).forNode)
  await write(separateModules(graph, entries), 'modules', '[name]')
  await bundle.close()
  return graph
}

/** Writes the declarations that the entry points reach, with their comments. The entry points share files, so each class is one type. */
async function bundleTypes(exports, from, dist, graph) {
  const files = Object.values(exports).flatMap(({ types }) => (types === undefined ? [] : inDist(types)))
  const plugins = [selfImports(exports, '.d.ts', from), dts({ respectExternal: true }), typeOnlyExports(graph)]
  const bundle = await read(files, from, plugins)
  await bundle.write({
    ...OUTPUT,
    dir: dist,
    // For `await using`, in a project whose `lib` is older.
    banner: '/// <reference lib="esnext.disposable" />',
    entryFileNames: '[name]',
    chunkFileNames: ({ name }) => `types/${posix.basename(name, '.d')}-[hash].d.ts`,
  })
  await bundle.close()
}

function read(files, from, plugins) {
  return rollup({
    input: Object.fromEntries(files.map((file) => [file, join(from, file)])),
    plugins,
    external: (id) => !id.startsWith('.') && !isAbsolute(id) && entryOf(id) === null,
    // The helpers of tsc read `this` at the top level.
    context: 'globalThis',
    // As `sideEffects` in package.json says. An entry point then loads only the modules that it uses.
    treeshake: { moduleSideEffects: false },
    onwarn: ({ code, message }) => {
      // An entry point may export only types, and a public type may use one that no entry point exports.
      if (code !== 'EMPTY_BUNDLE' && !message.includes('private shared type')) throw new Error(message)
    },
  })
}

/** Resolves imports of `troupe`. Left to Node, they would lead from one form to the other, and a program would get each class twice. */
function selfImports(exports, extension, from) {
  const fileOf = (entry) => inDist(exports[entry].default).replace(/\.js$/, extension)
  return {
    name: 'self-imports',
    resolveId: (id) => (entryOf(id) === null ? null : join(from, fileOf(entryOf(id)))),
  }
}

/** rollup-plugin-dts exports each class as a value. This restores `export type` for those that the code does not export. */
function typeOnlyExports(graph) {
  return {
    name: 'type-only-exports',
    generateBundle(_, files) {
      for (const file of Object.values(files)) {
        const values = graph.get(file.fileName.replace(/\.d\.ts$/, '.js'))?.exports
        if (values === undefined) continue
        const marked = (item) => (values.includes(item.split(' ').at(-1)) ? item : item.replace(/^(type )?/, 'type '))
        file.code = file.code.replace(/(?<=^export \{ )\w.*(?= \})/gm, (list) =>
          list.split(', ').map(marked).join(', '),
        )
      }
    },
  }
}

/** @returns the `code`, `imports` and `exports` of each module, by path. An import leads past re-exports, to the module that has the code */
async function importGraph(bundle, pathOf) {
  const { output } = await bundle.generate({
    ...OUTPUT,
    preserveModules: true,
    entryFileNames: ({ facadeModuleId }) => pathOf(facadeModuleId),
  })
  return new Map(output.map((chunk) => [chunk.fileName, chunk]))
}

/** The modules that a page may need without their neighbours: those of {@link FOR_PAGES}, and those that define a public export. */
function separateModules(graph, entries) {
  return entries.flatMap(({ name, module }) => {
    const reached = [...reachedFrom(graph, module)]
    if (FOR_PAGES.includes(name)) return reached
    const isForServers = /\/(internal(\/\w+)?|testing)$/.test(name) || reached.some((path) => path.startsWith('node:'))
    return isForServers ? [module] : [module, ...graph.get(module).imports]
  })
}

/** Modules share a file if the same roots reach them, so no root loads code that it does not import. */
function groupsOf(graph, roots) {
  const reaches = [...new Set(roots)].map((root) => reachedFrom(graph, root))
  return groupBy([...graph.keys()], (path) => reaches.map((reached) => reached.has(path)).join()).flatMap((group) =>
    sizeOf(graph, group) > LARGE_FILE ? groupBy(group, partOf) : [group],
  )
}

/** A package, or a folder of core or data. Files must not import each other in a circle, which the rules of imports ensure for these. */
function partOf(path) {
  return /^((core|data)\/)?[^/]+/.exec(path)[0]
}

/** The module, or else the deepest folder, that has most of a file's code: `core-network`. */
function nameOf(graph, paths) {
  const half = sizeOf(graph, paths) / 2
  let name = 'shared'
  for (let depth = 1; !name.endsWith('.js'); depth++) {
    const prefixOf = (path) => path.split('/', depth).join('-')
    const most = groupBy(paths, prefixOf).find((group) => sizeOf(graph, group) > half)
    if (most === undefined) break
    name = prefixOf(most[0])
  }
  return posix.basename(name, '.js')
}

function sizeOf(graph, paths) {
  return paths.reduce((sum, path) => sum + (graph.get(path)?.code.length ?? 0), 0)
}

function reachedFrom(graph, root) {
  const reached = new Set([root])
  for (const path of reached) for (const imported of graph.get(path)?.imports ?? []) reached.add(imported)
  return reached
}

function groupBy(items, keyOf) {
  return [...Map.groupBy(items, keyOf).values()]
}

function inDist(target) {
  return posix.relative('dist', target)
}

/** @returns the key in `exports`, or null for an import of anything but `troupe` */
function entryOf(id) {
  return /^troupe(\/|$)/.test(id) ? id.replace('troupe', '.') : null
}
