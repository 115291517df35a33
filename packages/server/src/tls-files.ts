import { X509Certificate } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { isDeepStrictEqual } from 'node:util'
import type { CertificateView } from '@troupe/console/internal'
import type { ActorSystem } from '@troupe/core'
import { toError } from '@troupe/core/internal/kernel'
import { statusParts, warnLimited } from '@troupe/core/internal/operations'
import type { TlsOptions, WebSocketTransport } from '@troupe/transport-ws'
import type { Settings, TlsFiles } from './settings.ts'

/** The TLS between the nodes of `startServer` and `startNode`. */
export interface NodeTls {
  readonly options: TlsOptions
  /** Null if the program has passed the certificates. */
  readonly files: TlsFiles | null
}

type Pems = Pick<TlsOptions, 'cert' | 'key' | 'ca'>

const RELOAD_MS = 60_000

/** @param given replaces the settings @returns null without TLS. Rejects with {@link InvalidOptionError} */
export async function nodeTlsOf(settings: Settings, given: TlsOptions | undefined): Promise<NodeTls | null> {
  if (given !== undefined) return { options: given, files: null }
  const files = settings.tlsFiles()
  if (files === null) return null
  const { ca, serverName } = files
  const pems = await pemsOf(settings, files)
  return { options: { ...pems, requestClientCert: ca !== undefined, ...(serverName && { serverName }) }, files }
}

/**
 * Gives the transport the new certificates whenever the files change, as they do with cert-manager or certbot. It also reports the
 * certificate in the status, because open connections outlast its expiry.
 */
export function followTlsFiles(
  system: ActorSystem,
  settings: Settings,
  tls: NodeTls,
  transport: WebSocketTransport,
): void {
  const { files, options } = tls
  let current: Pems = options
  if (options.cert !== undefined)
    system.extension(statusParts).add({ kind: 'certificate', name: 'tls', read: () => viewOf(current.cert!, system) })
  if (files === null) return
  const reload = async (): Promise<void> => {
    try {
      const pems = await pemsOf(settings, files)
      if (isDeepStrictEqual({ ...current, ...pems }, current)) return
      transport.renewTls(pems)
      current = pems
      system.log.info('the certificates are reloaded')
    } catch (error) {
      warnLimited(
        system,
        `this node keeps its certificates, because it cannot use the new files: ${toError(error).message}`,
      )
    } finally {
      system.after(RELOAD_MS, () => void reload())
    }
  }
  system.after(RELOAD_MS, () => void reload())
}

function viewOf(cert: string | Uint8Array, { clock }: ActorSystem): CertificateView {
  const { validFrom, validTo } = new X509Certificate(cert)
  return { fromMs: Date.parse(validFrom), untilMs: Date.parse(validTo), nowMs: clock.wall() }
}

async function pemsOf(settings: Settings, { cert, key, ca }: TlsFiles): Promise<Pems> {
  const read = (setting: string, path: string): Promise<string> =>
    readFile(path, 'utf8').catch(({ code }) => {
      // The value may be the key itself.
      throw settings.invalid(
        setting,
        `the path of a PEM file that can be read (${code})`,
        path.includes('-----') ? 'PEM data' : path,
      )
    })
  const pems = {
    cert: await read('TROUPE_TLS_CERT', cert),
    key: await read('TROUPE_TLS_KEY', key),
    ...(ca !== undefined && { ca: await read('TROUPE_TLS_CA', ca) }),
  }
  // Node ignores invalid PEM data, and then rejects every peer.
  if (pems.ca?.includes('CERTIFICATE-----') === false)
    throw settings.invalid('TROUPE_TLS_CA', 'the path of a PEM file with the certificate of an authority', ca!)
  return pems
}
