import type { IncomingMessage, ServerResponse } from 'node:http'
import { visible } from '../commands/format.ts'
import { FileSystemError } from '../file-system-error.ts'
import { answerDuringUpload } from './request-body.ts'

/** Answers with the status, code and advice of what was thrown. */
export function answerError(request: IncomingMessage, response: ServerResponse, thrown: unknown): void {
  // The client is gone, or has half of the answer: it sees a connection that ends too early.
  if (request.destroyed && !request.complete) return void response.destroy()
  if (response.headersSent) return void response.destroy()
  const error = thrown instanceof FileSystemError ? thrown : internal(thrown)
  const { code, message, advice } = error
  const body = `${visible(JSON.stringify({ error: { code, message, advice } }))}\n`
  if (error.status === 503) response.setHeader('Retry-After', '2')
  response.statusCode = error.status
  response.setHeader('Content-Type', 'application/json')
  response.setHeader('Content-Length', Buffer.byteLength(body))
  answerDuringUpload(request, response, body)
}

function internal(thrown: unknown): FileSystemError {
  const message = thrown instanceof Error ? thrown.message : String(thrown)
  return new FileSystemError('INTERNAL', message, 'This is a bug: please report it with the message.', {
    cause: thrown,
  })
}
