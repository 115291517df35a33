/** The application of a peer, with its default settings: `peer-main.js PEERS_FOLDER NAME URL...`. */
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { createServer, type Http2ServerRequest, type Http2ServerResponse } from 'node:http2'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { countdown, IN_FLIGHT, inFlight, MAIL, serve, type Works, workflowsOf } from './work.ts'

// The peers are not among the project's dependencies, so these interfaces have the parts that are used.

interface Dbos {
  setConfig(config: object): void
  launch(): Promise<void>
  registerWorkflow(
    code: (input: number) => Promise<number>,
    config: { name: string },
  ): (input: number) => Promise<number>
  runStep(step: () => Promise<number>, config: { name: string }): Promise<number>
  withNextWorkflowID<T>(id: string, call: () => Promise<T>): Promise<T>
}

interface Restate {
  workflow(definition: {
    name: string
    handlers: { run(ctx: { run(name: string, step: () => number): Promise<number> }, input: number): Promise<number> }
  }): object
  createEndpointHandler(options: {
    services: object[]
  }): (request: Http2ServerRequest, response: Http2ServerResponse) => void
}

interface BullMq {
  Queue: new (name: string, options: object) => { add(name: string, data: object): Promise<unknown> }
  Worker: new (
    name: string,
    handler: () => Promise<void>,
    options: object,
  ) => {
    on(event: 'completed', listener: () => void): void
    waitUntilReady(): Promise<unknown>
    close(): Promise<void>
  }
}

const [folder, name, ...urls] = process.argv.slice(2) as [string, 'dbos' | 'restate' | 'bullmq', ...string[]]
const load = createRequire(join(folder, 'package.json'))

async function dbos(systemDatabaseUrl: string): Promise<Partial<Works>> {
  const { DBOS } = load('@dbos-inc/dbos-sdk') as { DBOS: Dbos }
  const code = async (input: number): Promise<number> => {
    const first = await DBOS.runStep(async () => input + 1, { name: 'first' })
    const second = await DBOS.runStep(async () => first + 1, { name: 'second' })
    return DBOS.runStep(async () => second + 1, { name: 'third' })
  }
  const steps = DBOS.registerWorkflow(code, { name: 'steps' })
  DBOS.setConfig({ name: 'bench', systemDatabaseUrl, logLevel: 'error' })
  await DBOS.launch()
  return { workflows: workflowsOf((id, input) => DBOS.withNextWorkflowID(id, () => steps(input))) }
}

async function restate(ingress: string, admin: string): Promise<Partial<Works>> {
  // The SDK needs this function, which Node 20 lacks.
  if (!('withResolvers' in Promise))
    Object.assign(Promise, {
      withResolvers() {
        const settlers = {}
        const promise = new Promise((resolve, reject) => Object.assign(settlers, { resolve, reject }))
        return { promise, ...settlers }
      },
    })
  const sdk = load('@restatedev/restate-sdk') as Restate
  const steps = sdk.workflow({
    name: 'steps',
    handlers: {
      async run(ctx, input) {
        const first = await ctx.run('first', () => input + 1)
        const second = await ctx.run('second', () => first + 1)
        return ctx.run('third', () => second + 1)
      },
    },
  })
  const server = createServer(sdk.createEndpointHandler({ services: [steps] })).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const agent = new Agent({ keepAlive: true })
  const post = async (url: string, body: unknown): Promise<unknown> => {
    const sent = request(url, { method: 'POST', agent, headers: { 'content-type': 'application/json' } })
    const [response] = await once(sent.end(JSON.stringify(body)), 'response')
    const answer = await json(response)
    if (response.statusCode >= 300) throw new Error(`${url}: ${response.statusCode} ${JSON.stringify(answer)}`)
    return answer
  }
  const uri = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  await whenUp(() => post(`${admin}/deployments`, { uri }))
  await whenUp(() => post(`${ingress}/steps/first/run`, 0))
  return { workflows: workflowsOf((id, input) => post(`${ingress}/steps/${id}/run`, input)) }
}

/** Repeats a request while its server starts. */
async function whenUp(send: () => Promise<unknown>): Promise<unknown> {
  for (const endMs = performance.now() + 120_000; ; await sleep(200))
    try {
      return await send()
    } catch (error) {
      if (performance.now() > endMs) throw error
    }
}

async function bullmq(url: string): Promise<Partial<Works>> {
  const { Queue, Worker } = load('bullmq') as BullMq
  const connection = { url }
  // Troupe deletes a completed job too.
  const mails = new Queue('mails', { connection, defaultJobOptions: { removeOnComplete: true } })
  return {
    async jobs(count) {
      const { add, reached } = countdown(count)
      const worker = new Worker('mails', async () => {}, { connection, concurrency: IN_FLIGHT })
      worker.on('completed', add)
      await worker.waitUntilReady()
      const startMs = performance.now()
      await Promise.all([inFlight(count, () => mails.add('mail', MAIL)), reached])
      const tookMs = performance.now() - startMs
      await worker.close()
      return tookMs
    },
  }
}

serve(await { dbos, restate, bullmq }[name](urls[0]!, urls[1]!))
