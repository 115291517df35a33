import type { EventRow } from '@troupe/console/internal'
import { ConsoleClient, type NodeOptions } from '../console-client.ts'
import { CommandError, coloured, DONE, plain, type Terminal, UNREACHABLE } from '../terminal.ts'

/** `troupe watch`: prints the events of a node until the node stops, or the reader of the output has gone. */
export async function watch(options: NodeOptions & { readonly json?: boolean }, terminal: Terminal): Promise<number> {
  const response = await new ConsoleClient(options, terminal).events('/cluster/events')
  terminal.closed?.addEventListener('abort', () => response.destroy())
  try {
    for await (const data of eventData(response.setEncoding('utf8'))) show(JSON.parse(data), options.json, terminal)
  } catch (error) {
    // Errors of the connection have a code.
    if (!(Error.isError(error) && 'code' in error)) throw error
  }
  if (terminal.closed?.aborted) return DONE
  throw new CommandError('The node has stopped, or the connection to it was lost.', UNREACHABLE)
}

/** The data of each server-sent event. Lines end in CR, LF or both, and never in U+2028 (HTML standard, 9.2.5). */
export async function* eventData(chunks: AsyncIterable<string> | Iterable<string>): AsyncGenerator<string> {
  let partial = ''
  let endedInCr = false
  let data: string[] = []
  for await (const chunk of chunks) {
    const lines = chunk.slice(endedInCr && chunk.startsWith('\n') ? 1 : 0).split(/\r\n?|\n/)
    if (chunk !== '') endedInCr = chunk.endsWith('\r')
    lines[0] = partial + lines[0]
    partial = lines.pop()!
    for (const line of lines) {
      if (line.startsWith('data:')) data.push(line.replace(/^data: ?/, ''))
      if (line !== '' || data.length === 0) continue
      yield data.join('\n')
      data = []
    }
  }
}

function show(event: EventRow, isJson: boolean | undefined, terminal: Terminal): void {
  if (isJson) return void terminal.out(JSON.stringify(event))
  const time = coloured(terminal, 'dim', new Date(event.atMs).toISOString())
  terminal.out(`${time} ${plain(`${event.type} ${event.subject} ${event.text}`)}`)
}
