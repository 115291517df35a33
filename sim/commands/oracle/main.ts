/** `npm run oracle -- NAME [DIR]`: compares our verdicts with those of other projects. */
import { calledFrom } from '../../shared/called-from.ts'
import { oracle } from './command.ts'

process.exitCode = oracle(process.argv.slice(2), console, process.env.TROUPE_ORACLES, calledFrom())
