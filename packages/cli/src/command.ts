#!/usr/bin/env node
// The executable `troupe`.
import { main } from './index.ts'

await main()
