// Test files that are imported after this one run on the runtime of pages, except for each `nodeTest`.
import { usePages } from './world.ts'

usePages()
