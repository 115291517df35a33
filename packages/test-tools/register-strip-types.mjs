// AVA requires this in the thread of each test file, on a Node that cannot strip types (before 22.18): `--import` does not
// reach worker threads. There is no top-level await here, because AVA loads this file by `require`.
// Child processes of tests import it too: see node-options.mjs.
import { register } from 'node:module'

register('./strip-types.mjs', import.meta.url)
