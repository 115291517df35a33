// A step of `npm run prepare`. Node needs far longer for hundreds of modules than for the same code in a few files, so it gets
// bundles. They share chunks, so each class exists once. Pages keep the modules, of which a bundler can drop more.
import { rmSync } from 'node:fs'
import { isAbsolute } from 'node:path'

/**
 * The source maps lead to the modules.
 *
 * @param input the module of each entry point, by the name of its bundle
 */
export async function bundlePackage(input, folder) {
  // Unlike esbuild, Rollup keeps the names of classes.
  const { rollup } = await import('rollup')
  const bundle = await rollup({
    input,
    external: (id) => !id.startsWith('.') && !isAbsolute(id),
    // The helpers of tsc read `this` at the top level.
    context: 'globalThis',
    // As `sideEffects` in package.json says. An entry point then loads only the modules that it uses.
    treeshake: { moduleSideEffects: false },
    onwarn: ({ code, message }) => {
      // An entry point may export only types.
      if (code !== 'EMPTY_BUNDLE') throw new Error(message)
    },
  })
  rmSync(folder, { recursive: true, force: true })
  await bundle.write({
    dir: folder,
    chunkFileNames: 'chunks/[name]-[hash].js',
    generatedCode: 'es2015',
    hoistTransitiveImports: false,
    minifyInternalExports: false,
    sourcemap: true,
    sourcemapExcludeSources: true,
  })
  await bundle.close()
}
