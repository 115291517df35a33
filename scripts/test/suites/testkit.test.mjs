import { importSuite } from './suites.mjs'

await importSuite('testkit')
