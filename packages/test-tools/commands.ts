/** Calls from a parent to a process of `startProcesses`. They use its `PORT`, so they neither need nor disturb the cluster. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, request } from 'node:http'
import { json } from 'node:stream/consumers'

type Commands<C> = { readonly [K in keyof C]: (...args: never[]) => unknown }

interface Answer {
  readonly value?: unknown
  readonly error?: string
}

/** Serves commands in the child. Their arguments and results are JSON. */
export async function serveCommands<C extends Commands<C>>(commands: C): Promise<void> {
  const answer = async (incoming: IncomingMessage): Promise<Answer> => {
    const [name, ...args] = (await json(incoming)) as [keyof C, ...never[]]
    return { value: await commands[name](...args) }
  }
  const server = createServer(async (incoming, response) =>
    response.end(JSON.stringify(await answer(incoming).catch((error) => ({ error: String(error) })))),
  )
  await once(server.listen(Number(process.env.PORT), '127.0.0.1'), 'listening')
}

/** Returns the function that calls the commands of a child. It rejects if the command fails, or the process ends. */
export function commandRunner<C extends Commands<C>>() {
  return async <K extends keyof C>(
    { url }: { readonly url: string },
    name: K,
    ...args: Parameters<C[K]>
  ): Promise<Awaited<ReturnType<C[K]>>> => {
    // A kept connection would outlive a killed process.
    const sent = request(url, { method: 'POST', agent: false }).end(JSON.stringify([name, ...args]))
    const [response] = await once(sent, 'response')
    const { value, error } = (await json(response)) as Answer
    if (error !== undefined) throw new Error(error)
    return value as Awaited<ReturnType<C[K]>>
  }
}
