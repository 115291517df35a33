import type { EventRow } from '@troupe/console'
import { ConsoleClient, type NodeOptions } from '../console-client.ts'
import { CommandError, coloured, plain, type Terminal, UNREACHABLE } from '../terminal.ts'

/** `troupe watch`: the events of a node as they happen, until the node stops. */
export async function watch(options: NodeOptions & { readonly json?: boolean }, terminal: Terminal): Promise<number> {
  const { body } = await new ConsoleClient(options, terminal).get('/cluster/events')
  const decoder = new TextDecoder()
  let text = ''
  try {
    for await (const chunk of body!) {
      text += decoder.decode(chunk, { stream: true })
      const messages = text.split('\n\n')
      text = messages.pop()!
      for (const message of messages) show(JSON.parse(/^data: (.*)$/m.exec(message)![1]!), options.json, terminal)
    }
  } catch (error) {
    if (!(error instanceof TypeError)) throw error
  }
  throw new CommandError('The node has stopped, or its connection is lost.', UNREACHABLE)
}

function show(event: EventRow, isJson: boolean | undefined, terminal: Terminal): void {
  if (isJson) return void terminal.out(JSON.stringify(event))
  const time = coloured(terminal, 'dim', new Date(event.atMs).toISOString())
  terminal.out(`${time} ${event.type} ${plain(event.subject)} ${plain(event.text)}`)
}
