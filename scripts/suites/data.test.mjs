import { declare } from './suites.mjs'

await declare('data')
