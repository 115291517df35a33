import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** A certificate with its key, as PEM. */
export interface Certificate {
  readonly cert: string
  readonly key: string
}

/** A certificate authority, and a certificate issued by it for 127.0.0.1 and localhost, with its key, as PEM. */
export interface Certificates extends Certificate {
  readonly ca: string
}

/**
 * Creates new certificates with the `openssl` command, as Node cannot sign any.
 *
 * @returns null if that command is missing, or older than version 3
 */
export function makeCertificates(): Certificates | null {
  const made = issue({ node: ['subjectAltName=IP:127.0.0.1,DNS:localhost'] })
  return made === null ? null : { ca: made.ca, ...made.node }
}

/**
 * Creates a certificate authority, and certificates issued by it.
 *
 * @param wanted the extensions of each certificate, by its name. The one named `expired` is for 127.0.0.1, and has expired in 2020
 * @returns null in the same cases as {@link makeCertificates}
 */
export function issue<N extends string>(
  wanted: Readonly<Record<N, readonly string[]>>,
): ({ readonly ca: string } & Readonly<Record<N, Certificate>>) | null {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-certificates-'))
  const path = (name: string): string => join(folder, name)
  const read = (name: string): string => readFileSync(path(name), 'utf8')
  const make = (name: string, ...more: readonly string[]): Certificate => {
    const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-keyout', path(`${name}.key`)]
    const out = ['-out', path(`${name}.pem`), '-subj', `/CN=${name}`, '-days', '2']
    execFileSync('openssl', ['req', '-x509', ...key, ...out, ...more], { stdio: 'ignore' })
    if (name === 'expired') backdate(folder, name)
    return { cert: read(`${name}.pem`), key: read(`${name}.key`) }
  }
  try {
    const { cert: ca } = make('ca')
    const signed = ['-CA', path('ca.pem'), '-CAkey', path('ca.key')]
    const names = Object.keys(wanted) as N[]
    const made = names.map((name) => [
      name,
      make(name, ...signed, ...wanted[name].flatMap((extension) => ['-addext', extension])),
    ])
    return { ca, ...(Object.fromEntries(made) as Record<N, Certificate>) }
  } catch {
    return null
  } finally {
    rmSync(folder, { recursive: true })
  }
}

/** Signs a certificate again with dates in the past. Before version 3.4, only `openssl ca` accepts those. */
function backdate(folder: string, name: string): void {
  const settings = 'database=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\ncopy_extensions=copy\npolicy=any'
  writeFileSync(join(folder, 'ca.cnf'), `[own]\n${settings}\n[any]\ncommonName=supplied\n`)
  writeFileSync(join(folder, 'index'), '')
  const run = (line: string): unknown => execFileSync('openssl', line.split(' '), { cwd: folder, stdio: 'ignore' })
  run(`req -new -key ${name}.key -subj /CN=${name} -addext subjectAltName=IP:127.0.0.1 -out request.pem`)
  const signer = '-config ca.cnf -name own -cert ca.pem -keyfile ca.key -rand_serial -batch -notext'
  run(`ca ${signer} -startdate 200101000000Z -enddate 200102000000Z -in request.pem -out ${name}.pem`)
}
