import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from './free-port.ts'

export const hasS3Server: boolean = spawnSync('weed', ['version']).error === undefined

export interface S3Server {
  readonly url: string
  readonly keys: { readonly accessKeyId: string; readonly secretAccessKey: string; readonly region: string }
  stop(): Promise<void>
}

const KEYS = { accessKeyId: 'test', secretAccessKey: 'test-secret', region: 'us-east-1' } as const

/** Starts a real SeaweedFS with its S3 gateway on loopback. */
export async function startS3Server(): Promise<S3Server> {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-s3-'))
  const credentials = [{ accessKey: KEYS.accessKeyId, secretKey: KEYS.secretAccessKey }]
  const identities = [{ name: 'test', credentials, actions: ['Admin', 'Read', 'Write', 'List'] }]
  writeFileSync(join(folder, 's3.json'), JSON.stringify({ identities }))
  const port = await freePort()
  const flags = ['-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false', '-master.volumeSizeLimitMB=64']
  flags.push('-volume.max=1000', '-dir=.', '-s3', '-s3.config=s3.json', `-s3.port=${port}`, '-s3.port.iceberg=0')
  for (const name of ['master', 'volume', 'filer']) flags.push(`-${name}.port=${await freePort()}`)
  for (const name of ['master', 'volume', 'filer', 's3']) flags.push(`-${name}.port.grpc=${await freePort()}`)
  const child = spawn('weed', ['server', ...flags], { cwd: folder, stdio: ['ignore', 'ignore', 'pipe'] })
  const closed = once(child, 'close')
  let log = ''
  child.stderr.on('data', (bytes: Buffer) => (log += bytes.toString()))
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL')
    await closed
    rmSync(folder, { recursive: true, force: true })
  }
  const url = `http://127.0.0.1:${port}`
  while ((await fetch(url).catch(() => null)) === null) {
    if (child.exitCode !== null) throw new Error(`weed has ended:\n${log}`)
    await sleep(200)
  }
  return { url, keys: KEYS, stop }
}
