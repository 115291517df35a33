// Starts the nodes of a project's compose file as their images would: with the files that the Dockerfile puts there, the
// program `node`, and nothing else in their root folder. Part of `npm run check:install`.
import { spawn, spawnSync } from 'node:child_process'
import { chownSync, cpSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { parse } from 'yaml'

/** The user `node` of the images of Node. */
const USER = 1000
const LONGEST_MS = 60_000

/**
 * @param project a folder that `troupe create --template cluster` has made
 * @param root a folder that does not exist yet
 * @returns why it was left out, or null
 */
export async function checkImage(project, root) {
  if (process.platform !== 'linux' || process.getuid() !== 0) return 'needs root on Linux'
  const dockerfile = readFileSync(join(project, 'Dockerfile'), 'utf8')
  const [, release] = /^FROM node:(\d+)-slim$/m.exec(dockerfile)
  const command = JSON.parse(/^CMD (.*)$/m.exec(dockerfile)[1])
  const { services } = parse(readFileSync(join(project, 'deploy', 'compose.yaml'), 'utf8'), { merge: true })
  fill(root, project, release)
  const names = Object.keys(services)
  // Containers have addresses of their own. Here the nodes share those of this machine.
  const addressOf = (i) => `127.0.0.${i + 2}`
  writeFileSync(join(root, 'etc', 'hosts'), names.map((name, i) => `${addressOf(i)} ${name}\n`).join(''))
  const nodes = names.map((name, i) => {
    const environment = {
      ...services[name].environment,
      HOST: addressOf(i),
      CONSOLE_PORT: '0',
      DATA_FOLDER: `data/${name}`,
    }
    return start(root, command, { ...environment, TROUPE_SECRET: 'a secret of this check', CONSOLE_TOKEN: 'check' })
  })
  try {
    const last = await Promise.all(nodes.map(({ said }) => said(/ the seat row1\/a$/)))
    if (last.filter((line) => / has the seat /.test(line)).length !== 1) throw new Error(last.join('\n'))
    for (const { process } of nodes) process.kill('SIGTERM')
    const ends = await Promise.all(nodes.map(({ ended }) => ended))
    if (ends.some((status) => status !== 0)) throw new Error(`the nodes ended with ${ends.join(', ')}`)
  } finally {
    for (const { process } of nodes) process.kill('SIGKILL')
  }
  return null
}

/** Does what the Dockerfile says. */
function fill(root, project, release) {
  const app = join(root, 'app')
  cpSync(project, app, { recursive: true, filter: (path) => !/[\\/](node_modules|data)$/.test(path) })
  run('npm ci --omit=dev --no-audit --no-fund', app)
  const data = join(app, 'data')
  mkdirSync(data)
  chownSync(data, USER, USER)
  for (const folder of ['etc', 'tmp', 'usr/bin']) mkdirSync(join(root, folder), { recursive: true })
  const program = run(`npx -y -p node@${release} -- node -p process.execPath`, app).trim()
  cpSync(program, join(root, 'usr/bin/node'))
  for (const [library] of run(`ldd "${program}"`, app).matchAll(/\/\S+/g)) {
    mkdirSync(join(root, dirname(library)), { recursive: true })
    cpSync(realpathSync(library), join(root, library))
  }
}

function start(root, [, ...args], env) {
  const options = [`--root=${root}`, '--wd=/app', `--setgid=${USER}`, `--setuid=${USER}`, '/usr/bin/node', ...args]
  const process = spawn('unshare', options, { env, stdio: ['ignore', 'pipe', 'pipe'] })
  const lines = []
  const waiting = new Set()
  for (const output of [process.stdout, process.stderr])
    createInterface({ input: output }).on('line', (line) => {
      lines.push(line)
      for (const look of waiting) look(line)
    })
  const ended = new Promise((resolve) => process.on('exit', (status, signal) => resolve(status ?? signal)))
  const said = (pattern) =>
    new Promise((resolve, reject) => {
      const fail = () => reject(new Error(`${env.NAME} has not said ${pattern}, but:\n${lines.join('\n')}`))
      const deadline = setTimeout(fail, LONGEST_MS)
      void ended.then(fail)
      waiting.add((line) => {
        if (!pattern.test(line)) return
        clearTimeout(deadline)
        resolve(line)
      })
    })
  return { process, ended, said }
}

function run(command, cwd) {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(npm_|NODE_OPTIONS$)/i.test(name)))
  const { status, stdout, stderr } = spawnSync(command, { cwd, shell: true, encoding: 'utf8', env })
  if (status !== 0) throw new Error(`${command}: status ${status}\n${stdout}${stderr}`)
  return stdout
}
