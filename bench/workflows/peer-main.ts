/** The application of a peer, with its default settings: `peer-main.js PEERS_FOLDER NAME URL...`. */
import { once } from 'node:events'
import { Agent, request } from 'node:http'
import { createServer, type Http2ServerRequest, type Http2ServerResponse } from 'node:http2'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { PeerName } from './peers.ts'
import { IN_FLIGHT, jobsOf, MAIL, serve, type Works, workflowsOf } from './work.ts'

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

interface GraphileWorker {
  Logger: new (factory: () => () => void) => object
  makeWorkerUtils(
    options: object,
  ): Promise<{ migrate(): Promise<void>; addJob(task: string, payload: object): Promise<unknown> }>
  run(
    options: object,
  ): Promise<{ events: { on(event: 'job:complete', listener: () => void): void }; stop(): Promise<void> }>
}

const [folder, name, ...urls] = process.argv.slice(2) as [string, PeerName, ...string[]]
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
  return workflowsOf((id, input) => DBOS.withNextWorkflowID(id, () => steps(input)))
}

async function restate(ingress: string, admin: string): Promise<Partial<Works>> {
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
  return workflowsOf((id, input) => post(`${ingress}/steps/${id}/run`, input))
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
  return jobsOf({
    add: () => mails.add('mail', MAIL),
    async work(onCompleted) {
      const worker = new Worker('mails', async () => {}, { connection, concurrency: IN_FLIGHT })
      worker.on('completed', onCompleted)
      await worker.waitUntilReady()
      return () => worker.close()
    },
  })
}

async function graphile(connectionString: string): Promise<Partial<Works>> {
  const { Logger, makeWorkerUtils, run } = load('graphile-worker') as GraphileWorker
  const options = { connectionString, logger: new Logger(() => () => {}) }
  const mails = await makeWorkerUtils(options)
  await mails.migrate()
  // The settings of its own benchmark. By default it does not batch.
  const preset = { worker: { localQueue: { size: 500 }, completeJobBatchDelay: 0, failJobBatchDelay: 0 } }
  return jobsOf({
    add: () => mails.addJob('mail', MAIL),
    async work(onCompleted) {
      const runner = await run({
        ...options,
        preset,
        concurrency: IN_FLIGHT,
        noHandleSignals: true,
        taskList: { mail() {} },
      })
      runner.events.on('job:complete', onCompleted)
      return () => runner.stop()
    },
  })
}

serve(await { dbos, restate, bullmq, graphile }[name](urls[0]!, urls[1]!))
