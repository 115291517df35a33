// biome-ignore lint/correctness/useImportExtensions: the rule asks for the extension of the declaration file
import { nodeOptions } from './packages/test-tools/node-options.mjs'

/** Tests that need a real browser: `npm run test:browser`. Its files start processes, which get their options from here. */
export default {
  files: ['examples/**/*.browser.ts', 'packages/*/{page,src,src/page}/*.browser.ts'],
  extensions: ['ts'],
  nodeArguments: nodeOptions,
  workerThreads: false,
  timeout: '3m',
}
