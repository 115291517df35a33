/** Matches stack frames of Node and of this package, which do not identify the bug. */
const NOT_OWN = /^(?:node:|<anonymous>$|native$)|[/\\]testkit[/\\](?:src|dist)[/\\](?!.*\.test\.ts)/

/**
 * Classifies a crash, so that each bug is reported once: how the error surfaced, its class, and its code, or without
 * one the place where it was created. That is the name of the function if it has one, and not the line, so that the
 * class survives small changes of the code.
 *
 * ```
 * unhandled-rejection: AskError ASK_UNKNOWN
 * uncaught-exception: TypeError in Store.put (store.ts)
 * ```
 * @param what how the error surfaced, such as `uncaught-exception`
 */
export function crashClass(what: string, error: unknown): string {
  if (!Error.isError(error)) return `${what}: ${typeof error}`
  const code: unknown = Reflect.get(error, 'code')
  const origin = typeof code === 'string' && code !== '' ? ` ${code}` : originOf(error)
  return `${what}: ${error.name}${origin}`
}

function originOf({ stack }: Error): string {
  for (const [, frame] of (stack ?? '').matchAll(/^\s+at (?:async )?(.*)$/gm)) {
    const [, named, place] = /^(?:(.*) )?\(?((?:node:|<|native|file:|[/\\]|[A-Za-z]:).*?)\)?$/.exec(frame!) ?? []
    if (place === undefined || NOT_OWN.test(place)) continue
    const [, file, line] = /([^/\\]+?)(?::(\d+))?(?::\d+)?$/.exec(place) ?? []
    const name = named?.replace(/^(?:new |Object\.)/, '').replace(/ \[as .*\]$/, '')
    const isNamed = name !== undefined && name !== '' && !name.includes('<anonymous>')
    return isNamed ? ` in ${name} (${file})` : ` at ${file}:${line ?? ''}`
  }
  return ''
}

/** Returns the text of an error for a message: its stack, if it has one. */
export function stackOf(error: unknown): string {
  return Error.isError(error) ? (error.stack ?? error.message) : String(error)
}
