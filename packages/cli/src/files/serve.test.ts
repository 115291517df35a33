// [slow] [release] [real time]
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePort } from '@troupe/test-tools/free-port'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import test from 'ava'
import { called, emptyFolder } from '../testing/called.ts'
import { until } from '../testing/until.ts'

const COMMAND = fileURLToPath(new URL('../command.ts', import.meta.url))

async function startHost(t, env) {
  const child = spawn(process.execPath, [...nodeOptions, COMMAND, 'files', 'serve'], {
    env: { ...process.env, FILES_PORT: '0', ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const ended = once(child, 'close')
  const out = { text: '' }
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (out.text += chunk))
  const end = async (signal) => {
    child.kill(signal)
    return (await ended)[0]
  }
  t.teardown(() => end('SIGKILL'))
  await until('it serves or ends', () => /gateway: http/.test(out.text) || child.exitCode !== null)
  return { url: /gateway: (\S+)/.exec(out.text)?.[1], out, end }
}

test('a gateway refuses an empty password', async (t) => {
  const { url, out } = await startHost(t, { FILES_PASSWORD: ' ', DATA_FOLDER: emptyFolder(t) })
  await until('it explains', () => out.text.includes('FILES_PASSWORD'))
  t.is(url, undefined)
})

async function hostsJoinAndDrain(t, database) {
  const folder = emptyFolder(t)
  const ports = [await freePort(), await freePort(), await freePort(), await freePort()]
  const SEEDS = ports
    .slice(0, 3)
    .map((port) => `ws://127.0.0.1:${port}`)
    .join()
  const place = database === undefined ? { SEEDS } : { FILES_DATABASE_URL: database }
  const operated = { CONSOLE_PORT: String(await freePort()), CONSOLE_TOKEN: 'secret', ALLOW_ACTIONS: 'yes' }
  const remove = (node) =>
    fetch(`http://127.0.0.1:${operated.CONSOLE_PORT}/remove`, {
      method: 'POST',
      headers: { authorization: 'Bearer secret', 'content-type': 'application/json' },
      body: JSON.stringify({ node }),
    })
  const start = (i) =>
    startHost(t, {
      ...place,
      ...(i === 1 && operated),
      NAME: `h${i}`,
      PORT: String(ports[i]),
      DATA_FOLDER: join(folder, `h${i}`),
    })
  const hosts = await Promise.all([0, 1, 2].map(start))
  const command = async (...args) => {
    const { out, err } = await called(['files', '--gateway', hosts[1].url, ...args])
    return out + err
  }
  const untilWhole = (size) =>
    until(`${size} hosts have all replicas`, async () => {
      const { isWhole, nodes } = await (await fetch(`${hosts[1].url}/?cluster`)).json()
      return isWhole && nodes.length === size
    })
  await untilWhole(3)
  const contents = [100, 20_000, 3_000_000].map((size) => randomBytes(size))
  for (const [i, body] of contents.entries())
    t.is((await fetch(`${hosts[1].url}/${i}`, { method: 'PUT', body })).status, 201)

  t.regex(await command('drain', 'h0'), /2 storage nodes cannot hold 3 copies/)
  const added = await start(3)
  await untilWhole(4)
  t.regex((await (await remove('h0')).json()).error, /h0 stores blocks.*troupe files drain h0/)
  t.regex(await command('drain', 'h0'), /h0 is drained/)
  t.deepEqual(await (await remove('h0')).json(), { node: 'h0' })
  t.is(await hosts[0].end('SIGTERM'), 0)
  await untilWhole(3)

  for (const [i, body] of contents.entries())
    t.true(body.equals(Buffer.from(await (await fetch(`${added.url}/${i}`)).arrayBuffer())))
}

test.serial('hosts join and are drained, and each is a gateway', (t) => hostsJoinAndDrain(t))

const withPostgres = noPostgres === null ? test.serial : test.skip
withPostgres(`hosts keep their names in PostgreSQL${noPostgres === null ? '' : ` [${noPostgres}]`}`, async (t) => {
  const server = await PostgresServer.start()
  t.teardown(() => server.stop())
  await hostsJoinAndDrain(t, server.url)
})

test.serial('a host refuses a gateway beyond loopback without a password', async (t) => {
  const host = await startHost(t, {
    PORT: String(await freePort()),
    DATA_FOLDER: emptyFolder(t),
    FILES_HOST: '0.0.0.0',
    FILES_PASWORD: 'misspelt',
    FILES_GATEWAY: '"quoted"',
  })
  t.is(await host.end('SIGKILL'), 1)
  t.regex(host.out.text, /"FILES_PASWORD" is not a setting.*requires a password/s)
  t.regex(host.out.text, /the quotes around the value of FILES_GATEWAY/)
})
