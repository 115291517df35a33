// The command as a program, for tests that need a separate process.
import { main } from '../index.ts'

await main()
