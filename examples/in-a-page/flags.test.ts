import test from 'ava'
import { parseFlags } from './flags.ts'

test('a wrong flag or value is an error that names it', (t) => {
  const message = '--writes must be one of through, around, behind, not "back"'
  t.throws(() => parseFlags(['--writes', 'back']), { message })
  t.throws(() => parseFlags(['--balance', 'hash']), { message: /--balance/ })
})
