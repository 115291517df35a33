export type ResponseHeaders = Readonly<Record<string, string>>

/** One request and its response. `node:http` and the Fetch API each implement it, so neither pays for the objects of the other. */
export interface Exchange {
  readonly method: string
  /** The path and the query. */
  readonly url: string
  /** By their names in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>
  /** The IP address of the client; empty if it is unknown. */
  readonly address: string
  /** Whether other code has consumed the body. */
  readonly isBodyUsed: boolean
  /**
   * @param hasRoom is called with the size of each chunk, until it returns false
   * @returns null as soon as there is no room. Rejects if the client is gone
   */
  read(hasRoom: (bytes: number) => boolean): Promise<Uint8Array | null>
  /** Sends the whole response. */
  respond(status: number, headers: ResponseHeaders, body: string | null): void
  /** Starts a response with the status 200. */
  open(headers: ResponseHeaders): ResponseStream
  /** Calls `listener` when the client is gone; immediately if it is. */
  onClose(listener: () => void): void
}

export interface ResponseStream {
  /** Resolves when the client has room for more. If calls overlap, only the last one resolves. */
  write(text: string): Promise<void>
  /** Ends the response. If a write is still waiting, it drops the connection instead. @param last a short text to send first */
  end(last: string): void
}
