import type { IncomingMessage, ServerResponse } from 'node:http'
import { FileSystemError } from '../model/file-system-error.ts'
import { isRclone } from './exchange.ts'

/** rclone sends its DELETE a second after the failure, or later while it backs off, in ms. */
const REMEMBER_MS = 60_000

/**
 * After a failed PUT, rclone deletes the path to remove a partial file. There is none here, so it would delete the previous version.
 * The gateway refuses that one request.
 *
 * @see https://github.com/rclone/rclone/issues/3274
 */
export class FailedUploads {
  /** The latest upload to each URL, until it succeeds. A client may give up before the gateway notices. */
  readonly #latest = new Map<string, symbol>()

  /** Call it at the start of each request. @throws {FileSystemError} CONFLICT, which rclone does not retry */
  check(request: IncomingMessage, response: ServerResponse): void {
    if (!isRclone(request)) return
    const { method, url = '' } = request
    if (method === 'PUT') this.#follow(url, response)
    if (method === 'DELETE' && this.#latest.delete(url)) {
      const advice = 'To delete the previous version, send the request again.'
      throw new FileSystemError('CONFLICT', 'the failed upload has left no partial file to delete', advice)
    }
  }

  #follow(url: string, response: ServerResponse): void {
    const upload = Symbol()
    const forget = (): void => {
      if (this.#latest.get(url) === upload) this.#latest.delete(url)
    }
    this.#latest.set(url, upload)
    response.once('close', () => {
      if (response.writableEnded && response.statusCode < 300) forget()
      else setTimeout(forget, REMEMBER_MS).unref()
    })
  }
}
