import { explain as explained } from '@troupe/console/internal'
import { CommandError, DONE, type Terminal } from '../terminal.ts'

/** `troupe explain CODE`: prints the manual's entry for an error code or a dead-letter reason. */
export function explain(code: string, { json }: { readonly json?: boolean }, terminal: Terminal): number {
  const { text, hint } = explained(code)
  if (text === null) throw new CommandError(hint)
  terminal.out(json ? JSON.stringify({ code, text }) : text)
  return DONE
}
