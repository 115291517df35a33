import { GatewayClient } from '@troupe/files/internal'
import { CALLED_WRONGLY, CommandError, type Terminal } from '../terminal.ts'
import { DEFAULT_PORT } from './settings.ts'

/** One command's connection to a gateway. */
export interface Session {
  readonly client: GatewayClient
  /** Escapes control characters. */
  readonly terminal: Terminal
  readonly isJson: boolean
  readonly isRecursive: boolean
}

/** The caller closes its client. */
export function openSession(
  options: { readonly gateway?: string; readonly json?: boolean; readonly recursive?: boolean },
  terminal: Terminal,
): Session {
  const { FILES_GATEWAY, FILES_PASSWORD } = terminal.env
  const { gateway = FILES_GATEWAY || `http://127.0.0.1:${DEFAULT_PORT}`, json = false, recursive = false } = options
  // The error omits the value, which may hold a password.
  if (!URL.canParse(gateway) || !/^https?:$/.test(new URL(gateway).protocol))
    throw new CommandError(
      '--gateway or FILES_GATEWAY must be a URL that starts with http:// or https://',
      CALLED_WRONGLY,
    )
  return { client: new GatewayClient(gateway, FILES_PASSWORD), terminal, isJson: json, isRecursive: recursive }
}
