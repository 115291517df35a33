import type { IncomingMessage } from 'node:http'
import type { FileSystem } from '../file-system.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import type { Exchange } from './exchange.ts'

/** Answers requests for `/?cluster`: GET shows the storage nodes, POST has something done with them. */
export async function answerCluster({ files, request, response }: Exchange): Promise<void> {
  const answer = request.method === 'POST' ? await carryOut(files, request) : await files.status()
  const body = `${JSON.stringify(answer)}\n`
  response.writeHead(200, { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) })
  response.end(request.method === 'HEAD' ? undefined : body)
}

async function carryOut(fileSystem: FileSystem, request: IncomingMessage): Promise<unknown> {
  // Pages of other sites cannot send this type without asking.
  if (request.headers['content-type'] !== 'application/json')
    throw badRequest('the Content-Type is not application/json')
  const { scrub, purge, drain, undrain, replace } = await commandOf(request)
  if (scrub === true) return fileSystem.scrub()
  if (purge === true) {
    await fileSystem.purge()
    return {}
  }
  if (typeof drain === 'string') return (await fileSystem.drain(drain)) ? {} : { keepsRunning: true }
  if (typeof undrain === 'string') {
    await fileSystem.undrain(undrain)
    return {}
  }
  if (typeof replace === 'string') return { added: await fileSystem.replace(replace) }
  throw badRequest('the command is unknown')
}

const MAX_COMMAND_BYTES = 1_000

async function commandOf(request: IncomingMessage): Promise<Readonly<Record<string, unknown>>> {
  const chunks: Uint8Array[] = []
  let bytes = 0
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    bytes += chunk.length
    if (bytes > MAX_COMMAND_BYTES) throw badRequest('the body is too long')
    chunks.push(chunk)
  }
  try {
    return Object(JSON.parse(new TextDecoder().decode(Buffer.concat(chunks))))
  } catch {
    throw badRequest('the body is not JSON')
  }
}

function badRequest(why: string): FileSystemError {
  const advice =
    'Send {"scrub":true}, {"purge":true}, {"drain":"s1"}, {"undrain":"s1"} or {"replace":"s1"} as application/json.'
  return new FileSystemError('BAD_REQUEST', `invalid cluster command: ${why}`, advice)
}
