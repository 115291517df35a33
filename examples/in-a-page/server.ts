/** One server process. `startNode` reads its name, its address and the seeds from the environment. */
import { startNode } from 'troupe/server'
import { serve } from './cluster.ts'
import { commandLineFlags } from './flags.ts'

const flags = commandLineFlags('server')
serve(await startNode(), flags)
