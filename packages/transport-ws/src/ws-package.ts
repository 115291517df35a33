import * as imported from 'ws'

/**
 * The package `ws`. Bun resolves that name to an implementation of its own, which hides the socket below a WebSocket. Links need
 * that socket, so on Bun the package is loaded by the path of its folder. ES modules have `require` there.
 */
export function wsPackage(): Pick<typeof imported, 'WebSocket' | 'WebSocketServer'> {
  if (!('bun' in process.versions)) return imported
  return require(require.resolve('ws/package.json').replace(/package\.json$/, ''))
}
