interface Connection {
  readonly bytesRead: number
  destroy(): unknown
}

/**
 * Runs a call that closes the idle connections of an HTTP server, such as its `close`, and keeps those open that have not sent a byte.
 * Node counts them as idle, although their first request may be on its way. A client repeats no request that a new connection has lost.
 *
 * @param connections the sockets of the server; with TLS, those of `secureConnection`
 */
export function sparingUnused(connections: Iterable<Connection>, closeIdle: () => void): void {
  const unused = [...connections].filter(({ bytesRead }) => bytesRead === 0)
  const methods = new Map(unused.map((connection) => [connection, connection.destroy]))
  for (const connection of unused) connection.destroy = () => connection
  try {
    closeIdle()
  } finally {
    for (const [connection, destroy] of methods) connection.destroy = destroy
  }
}
