import type { ConsoleClient } from '../console-client.ts'
import { CommandError, plain, type Terminal, UNREACHABLE } from '../terminal.ts'
import { eventData } from './watch.ts'

export interface ProgressTexts<Progress> {
  /** How to continue an action that was interrupted. */
  readonly again: string
  /** The number of items so far. */
  countOf(progress: Progress): number
  lineOf(progress: Progress): string
}

/** Performs the action of a part of the node, and shows its progress. @returns the last progress */
export async function performAction<Progress>(
  client: ConsoleClient,
  request: object,
  { again, countOf, lineOf }: ProgressTexts<Progress>,
  terminal: Terminal,
): Promise<Progress> {
  const response = await client.download('/part', request)
  let latest: Progress | null = null
  try {
    for await (const data of eventData(decoded(response))) {
      const event = JSON.parse(data) as {
        readonly progress?: Progress
        readonly isDone?: true
        readonly error?: string
      }
      if (latest !== null) terminal.progress?.('\r\u001B[K')
      if (event.error !== undefined)
        throw new CommandError(
          latest === null
            ? event.error
            : `The action has ended after at least ${countOf(latest)} items: ${event.error}. ${again}`,
        )
      latest = event.progress!
      if (event.isDone) return latest
      terminal.progress?.(plain(lineOf(latest)))
    }
  } catch (error) {
    // Errors of the connection have a code.
    if (!(Error.isError(error) && 'code' in error)) throw error
  }
  const what = `The connection was lost after at least ${latest === null ? 0 : countOf(latest)} items, which has ended the action. ${again}`
  throw new CommandError(what, UNREACHABLE)
}

async function* decoded(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder()
  for await (const chunk of chunks) yield decoder.decode(chunk, { stream: true })
}
