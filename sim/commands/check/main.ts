/** `npm run check -- FILE --model NAME`: checks a recorded history. */
import { calledFrom } from '../../shared/called-from.ts'
import { check } from './command.ts'

process.exitCode = check(process.argv.slice(2), console, calledFrom())
