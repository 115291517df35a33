// Generated programs with random rules, routers and kinds of actors, and callers that try every message on every receiver.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import {
  actor,
  alwaysResume,
  createSystem,
  exposed,
  forClients,
  protocol,
  ReplyError,
  SeededRandom,
} from '@troupe/core'
import { createSystem as createClient } from '@troupe/core/client'
import { singleton } from '@troupe/core/cluster'
import { threaded } from '@troupe/core/threads'
import { entities, entitiesOf, entity } from '@troupe/data'
import { entities as clientEntities } from '@troupe/data/client'
import { balancer, group, LeastConnections, node, pool, RoundRobin } from '@troupe/strategies/balancing'
import { cache, MemoryStore } from '@troupe/strategies/caching'
import { activePassive, lease } from '@troupe/strategies/failover'
import { replicaGroup, replicated } from '@troupe/strategies/replication'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import { webSocketTransport } from '@troupe/transport-ws'
import { FinalError, queue, queueOf, workflow, workflows, workflowsOf } from '@troupe/workflows'
import { queue as clientQueue, workflows as clientWorkflows } from '@troupe/workflows/client'
import test from 'ava'
import { httpHandler } from './http/handler.ts'
import { httpClient } from './http-client/client.ts'

const SECRET = 'hunter2'
const MEANT = 'sold out'
const CALLERS = ['ada', 'bob']
/** By message, what a caller that may send it gets. */
const ANSWERS = {
  read: 'value',
  write: 'value',
  throw: 'hidden',
  overload: 'hidden',
  reject: 'hidden',
  settle: 'hidden',
  refuse: 'meant',
  quote: 'meant',
  throwMeant: 'meant',
  rejectMeant: 'meant',
}
const MESSAGES = Object.keys(ANSWERS)
/** `group` and `candidate` are also the labels of routers. */
const PROTOCOLS = ['desk', 'group', 'candidate']
const TYPES = ['room', 'vault']
const [Lobby, Refuser, Order] = ['lobby', 'refuser', 'order'].map((id) => protocol(id))
const ACTIONS = ['start', 'read', 'signal:pay', 'cancel']
const LEAVES = ['plain', 'thread', 'replicated', 'child', 'remote', 'entity', 'pool', 'node', 'singleton', 'standby']
const PATIENT = { timeoutMs: 60_000 }
/** A page waits for a server that exposes the type, however long it may. */
const IN_VAIN = { timeoutMs: 100 }
const ROUTERS = ['balancer', 'group', 'counting group']

function generate(seed) {
  const random = new SeededRandom(seed)
  const pick = (values) => values[random.below(values.length)]
  const some = (values, share) => values.filter(() => random.below(100) < 100 * share)
  /** @returns null for no rule. `granted` has the arguments for which `allow` is true */
  const ruleOf = (names, keys) => {
    if (random.below(5) === 0) return null
    const all = CALLERS.flatMap((id) => keys.flatMap((key) => names.map((name) => [id, key, name].join())))
    return { messages: some(names, 0.7), granted: new Set(some(all, pick([0.5, 1]))) }
  }
  const receivers = LEAVES.map((leaf) => ({
    leaf,
    id: pick(PROTOCOLS),
    type: pick(TYPES),
    key: pick(CALLERS),
    routers: Array.from({ length: pick([0, 0, 1, 2]) }, () => pick(ROUTERS)),
    registeredAs: random.below(3) === 0 ? pick(PROTOCOLS) : null,
  }))
  return {
    server: pick(['a', 'b']),
    receivers,
    actors: new Map(PROTOCOLS.map((id) => [id, ruleOf(MESSAGES, [''])])),
    types: new Map(TYPES.map((type) => [type, ruleOf(MESSAGES, CALLERS)])),
    runs: ruleOf(ACTIONS, CALLERS),
    jobs: ruleOf(['add'], ['']),
  }
}

function permits(rule, caller, key, name) {
  return rule?.messages.includes(name) === true && rule.granted.has([caller, key, name].join())
}

/** The rules of docs/clients.md. */
function reaches(program, { leaf, id, type, key, routers, registeredAs }, caller, name) {
  if (routers.length === 0 && leaf === 'remote') return false
  if (routers.length === 0 && leaf === 'entity') return permits(program.types.get(type), caller, key, name)
  const own = ['remote', 'entity', 'singleton', 'standby'].includes(leaf) ? null : id
  const rule = [registeredAs, own].map((each) => program.actors.get(each)).find((one) => one?.messages.includes(name))
  return permits(rule, caller, '', name)
}

function exposeOf({ actors, types, runs, jobs }) {
  const allowOf = (rule) => (caller, key, name) => rule.granted.has([caller.id, key, name].join())
  const expose = [exposed(Lobby, { messages: ['refs'] })]
  for (const [id, rule] of actors) {
    const allow = (caller, name) => allowOf(rule)(caller, '', name)
    if (rule !== null) expose.push(exposed(protocol(id), { messages: rule.messages, allow }))
  }
  for (const [type, rule] of types)
    if (rule !== null) expose.push(entitiesOf(protocol(type), { messages: rule.messages, allow: allowOf(rule) }))
  if (runs !== null) {
    const has = (action) => runs.messages.includes(action)
    const actions = { read: has('read'), cancel: has('cancel'), signals: has('signal:pay') ? ['pay'] : [] }
    expose.push(workflowsOf(Order, { ...actions, ...(has('start') && { start: true }), allow: allowOf(runs) }))
  }
  if (jobs?.messages.includes('add'))
    expose.push(queueOf('mails', { add: true, allow: (caller) => allowOf(jobs)(caller, '', 'add') }))
  return expose
}

/** Each handler records its payload, which names the attempt. A replicated actor has no `ctx` for its answers, and throws. */
function handlersOf(ctx, reached, refuser) {
  const raise = (error) => {
    throw error
  }
  const reject = (error) => {
    if (ctx === null) throw error
    const reply = ctx.reply()
    reply.reject(error)
    return reply
  }
  const refuse = (error) => (ctx === null ? raise(forClients(error)) : ctx.replyError(error))
  const answers = {
    read: () => 'value',
    write: () => 'value',
    throw: () => raise(new Error(SECRET)),
    overload: () => raise(Object.assign(new Error(SECRET), { code: 'OVERLOADED' })),
    reject: () => reject(new Error(SECRET)),
    settle() {
      if (refuser === null) return { error: new ReplyError(SECRET, 'Error', null) }
      return refuser()
        .ask('throw')
        .catch((error) => ({ error }))
    },
    refuse: () => refuse(new Error(MEANT)),
    quote: () => (refuser === null ? refuse(new Error(MEANT)) : refuser().ask('refuse').catch(refuse)),
    throwMeant: () => raise(forClients(new Error(MEANT))),
    rejectMeant: () => reject(forClients(new Error(MEANT))),
  }
  const recording = (name) => (attempt) => {
    reached.add(attempt)
    return answers[name]()
  }
  return Object.fromEntries(MESSAGES.map((name) => [name, recording(name)]))
}

/** Nodes and pages on virtual time. HTTP requests go straight to the handler. */
class SimulatedNetwork {
  constructor(seed) {
    this.world = new World({ seed, mode: 'fifo', turnLimitMs: 60_000, trap: false })
  }

  /** @param program gets the name of a node, and the function that creates its system */
  async start(names, program) {
    for (const name of names)
      this.world.add(name, (machine) =>
        program(name, (options) => machine.createSystem({ seeds: machine.others, ...options })),
      )
    await this.world.start()
    await this.world.advance(5_000)
  }

  async clientsOf(system, token) {
    let page = null
    const create = async (machine) => (page = await machine.createClient({ seeds: [system.address], token }))
    this.world.add(token, create, true)
    await this.during(this.world.boot(token))
    const handler = httpHandler(system)
    const fetch = (url, init) => handler.fetch(new Request(url, init))
    return { page, http: httpClient('http://app.example/troupe', { token, fetch }) }
  }

  threaded = (definition) => threaded(import.meta.url, definition)
  during = (work) => this.world.during(work, 300_000)
  until = () => this.world.advance(3_000)
  stop() {}
}

/** Nodes and pages on WebSockets, and HTTP clients on sockets. */
class RealNetwork {
  #servers = new Map()
  #systems = []

  async start(names, program) {
    for (const name of names)
      await program(name, async (options) => {
        const server = createServer().listen(0, '127.0.0.1')
        await once(server, 'listening')
        const transport = webSocketTransport({ port: 0, clients: { server } })
        const patient = { secret: 'a secret of all the nodes', askTimeoutMs: PATIENT.timeoutMs }
        const system = await createSystem({ name, transport, ...patient, ...options })
        server.on('request', httpHandler(system).node)
        if (this.#systems.length > 0) await system.connect(this.#systems[0].address)
        this.#servers.set(system, server)
        this.#systems.push(system)
        return system
      })
  }

  async clientsOf(system, token) {
    const host = `127.0.0.1:${this.#servers.get(system).address().port}`
    const options = { name: token, token, log: false, askTimeoutMs: PATIENT.timeoutMs }
    const page = await createClient({ ...options, transport: webSocketTransport(), seeds: [`ws://${host}/troupe`] })
    this.#systems.push(page)
    return { page, http: httpClient(`http://${host}/troupe`, { token }) }
  }

  /** A real thread could not record what has reached it. */
  threaded = (definition) => definition
  during = (work) => work

  /** Gives up in silence, because the comparison that follows names what is missing. */
  async until(holds) {
    const endMs = performance.now() + PATIENT.timeoutMs
    while (!holds() && performance.now() < endMs) await sleep(10)
  }

  async stop() {
    await Promise.all(this.#systems.map((system) => system.stop()))
    for (const server of this.#servers.values()) server.close().closeAllConnections()
  }
}

async function deploy(network, program, reached, logged) {
  const nodes = new Map()
  await network.start(['a', 'b'], async (name, create) => {
    const system = await create({
      membership: { minMembers: 2, foundAfterMs: 100 },
      admit: ({ token }) => ({ id: token }),
      expose: exposeOf(program),
      clientRate: false,
      log: (_level, _path, line, error) => void logged.push(`${line} ${inspect(error)}`),
    })
    const refuser = () => system.findAll(Refuser).find(({ nodeUid }) => nodeUid !== system.uid)
    const handlers = (ctx) => handlersOf(ctx, reached, refuser)
    const definitionOf = (id) => actor(protocol(id), handlers, { supervise: alwaysResume })
    system.register(Refuser, system.spawn(actor(Refuser, (ctx) => handlersOf(ctx, new Set(), null))))
    const withState = (ctx) => {
      const state = ctx.state({ opened: 0 })
      return { ...handlers(ctx), open: () => ++state.opened }
    }
    const stored = { inMemory: true, shards: 2 }
    const types = new Map(TYPES.map((type) => [type, entities(system, entity(protocol(type), withState), stored)]))
    const order = workflow(Order, async () => {
      throw new FinalError(SECRET)
    })
    const runs = workflows(system, order, stored)
    queue(system, 'mails', { inMemory: true }).work((attempt) => void reached.add(attempt))
    const idOf = (leaf) => program.receivers.find((receiver) => receiver.leaf === leaf).id
    system.register(protocol('far'), system.spawn(definitionOf(idOf('remote'))))
    const single = singleton(system, { name: 'single', service: () => definitionOf(idOf('singleton')) })
    const board = replicated(protocol(idOf('replicated')), (ctx) => {
      ctx.state({})
      return handlersOf(null, reached, null)
    })
    const replicas = replicaGroup(system, board, { copies: 2, inMemory: true })
    nodes.set(name, { system, definitionOf, types, runs, single, replicas })
  })
  const hasBoth = ({ system }) => [Refuser, protocol('far')].every((token) => system.findAll(token).length === 2)
  await network.until(() => nodes.values().every(hasBoth))
  return nodes
}

/** Spawns the receivers on the server. */
async function refsOf(network, { receivers }, { system, definitionOf, types, single, replicas }, reached) {
  const leaves = {
    plain: ({ id }) => system.spawn(definitionOf(id)),
    thread({ id }) {
      const definition = actor(protocol(id), (ctx) => handlersOf(ctx, reached, null), { supervise: alwaysResume })
      return system.spawn(network.threaded(definition))
    },
    replicated: () => replicas,
    child: ({ id }) => system.spawn(actor('parent', (ctx) => ({ get: () => ctx.spawn(definitionOf(id)) }))).ask('get'),
    remote: () => system.findAll(protocol('far')).find(({ nodeUid }) => nodeUid !== system.uid),
    async entity({ type, key }) {
      const ref = types.get(type).get(key)
      // A router drops an entity that has no state.
      await ref.ask('open')
      return ref
    },
    pool: ({ id }) => system.spawn(pool(definitionOf(id), { size: 2, strategy: new LeastConnections() })),
    node: ({ id }) => system.spawn(node(definitionOf(id), { supervise: alwaysResume })),
    singleton: () => single,
    standby({ id }) {
      // A candidate resigns if its own child fails.
      const service = () => node(definitionOf(id), { supervise: alwaysResume })
      return system.spawn(activePassive({ lease: system.spawn(lease()), owner: 'one', service }))
    },
  }
  const routers = {
    balancer: (target) => balancer({ strategy: new RoundRobin(), targets: [target] }),
    group: (target) => group([target], { strategy: new RoundRobin() }),
    'counting group': (target) => group([target], { strategy: new LeastConnections() }),
  }
  const refs = []
  for (const receiver of receivers) {
    let ref = await leaves[receiver.leaf](receiver)
    for (const router of receiver.routers) ref = system.spawn(routers[router](ref))
    const isLocal = receiver.routers.length > 0 || !['remote', 'entity'].includes(receiver.leaf)
    if (isLocal && receiver.registeredAs !== null) system.register(protocol(receiver.registeredAs), ref)
    refs.push(ref)
  }
  return refs
}

async function check(t, seed, network) {
  const program = generate(seed)
  const [reached, logged] = [new Set(), []]
  const { during } = network
  const nodes = await deploy(network, program, reached, logged)
  const { system, runs } = nodes.get(program.server)
  const refs = await during(refsOf(network, program, nodes.get(program.server), reached))
  system.register(Lobby, system.spawn(actor(Lobby, () => ({ refs: () => refs }))))
  for (const key of CALLERS) await during(runs.start(key))
  await during(Promise.allSettled(CALLERS.map((key) => runs.get(key).result(PATIENT))))
  await during(Promise.all(refs.map((ref) => ref.ask('read', null))))
  reached.clear()

  const addresses = [...nodes.values()].map((one) => one.system.address)
  const answerOf = (error) => {
    const text = inspect(error, { depth: 10 })
    if ([SECRET, ...addresses].some((secret) => text.includes(secret))) return `leak: ${text}`
    if (text.includes(MEANT)) return 'meant'
    const id = /under the id ([\w-]+)/.exec(text)?.[1]
    // Over HTTP, an answer that contains an error fails.
    const isLogged = (line) => line.includes(id) && (line.includes(SECRET) || line.includes('has no JSON form'))
    if (id !== undefined) return logged.some(isLogged) ? 'hidden' : text
    return /ACCESS_DENIED|NOT_FOUND|ASK_NOT_SENT/.test(text) ? 'denied' : text
  }
  const [answers, expected, listed, pending] = [{}, {}, [], []]
  /** @param send gets the name of the attempt, for its payload @param answer null for a tell */
  const attempt = (name, isListed, answer, send, isRecorded = true) => {
    if (isListed && isRecorded) listed.push(name)
    const sent = send(name)
    if (answer === null) return
    expected[name] = isListed ? answer : 'denied'
    pending.push(
      sent
        .then((value) => (value?.error instanceof Error ? answerOf(value) : 'value'), answerOf)
        .then((got) => (answers[name] = got)),
    )
  }

  for (const caller of CALLERS) {
    const { page, http } = await network.clientsOf(system, caller)
    const given = await during(page.find(Lobby, PATIENT).then((lobby) => lobby.ask('refs')))
    t.false(addresses.some((address) => inspect([page.peers, given.map(String)]).includes(address)))
    for (const [index, receiver] of program.receivers.entries())
      for (const name of [...MESSAGES, '$report', '$status', '$add', 'unhandled']) {
        const what = `${caller}: ${name} to ${[receiver.leaf, ...receiver.routers].join(' behind a ')}`
        const isListed = reaches(program, receiver, caller, name)
        attempt(`${what}, told`, isListed, null, (id) => given[index].tell(name, id))
        attempt(what, isListed, ANSWERS[name], (id) => given[index].ask(name, id))
      }

    const overLink = {
      entities: (type) => clientEntities(page, type),
      workflows: (type) => clientWorkflows(page, type),
      queue: (name) => clientQueue(page, name),
    }
    for (const [way, client] of Object.entries({ link: overLink, http })) {
      const what = `${caller} by ${way}:`
      const timeFor = (isExposed) => (isExposed || way === 'http' ? PATIENT : IN_VAIN)
      for (const key of CALLERS) {
        for (const [type, rule] of program.types)
          for (const name of MESSAGES) {
            const send = (id) =>
              client
                .entities(protocol(type))
                .get(key)
                .ask(name, id, timeFor(rule !== null))
            attempt(`${what} ${name} to ${type}/${key}`, permits(rule, caller, key, name), ANSWERS[name], send)
          }
        const orders = client.workflows(Order)
        const time = timeFor(program.runs !== null)
        const hasEnded = (error) => /RUN_ENDED/.test(inspect(error, { depth: 10 })) || Promise.reject(error)
        const sends = {
          start: () => orders.start(key, undefined, time),
          // Unlike `status`, `result` waits for a server that exposes the workflow.
          read: () =>
            orders
              .get(key)
              .status(time)
              .then(() => orders.get(key).result()),
          'signal:pay': () => orders.get(key).signal('pay', undefined, time).catch(hasEnded),
          cancel: () => orders.get(key).cancel(time),
        }
        for (const action of ACTIONS) {
          const [isListed, answer] = [
            permits(program.runs, caller, key, action),
            action === 'read' ? 'hidden' : 'value',
          ]
          attempt(`${what} ${action} of run ${key}`, isListed, answer, sends[action], false)
        }
      }
      const add = (id) => client.queue('mails').add(id, timeFor(program.jobs?.messages.includes('add')))
      attempt(`${what} a job`, permits(program.jobs, caller, '', 'add'), 'value', add)
    }
  }
  await during(Promise.all(pending))
  await network.until(() => listed.every((name) => reached.has(name)))
  await network.stop()
  const wrong = Object.entries(answers).filter(([name, answer]) => answer !== expected[name])
  t.deepEqual(wrong, [], `seed ${seed}`)
  t.deepEqual([...reached.symmetricDifference(new Set(listed))], [], `seed ${seed}`)
  return Object.values(answers)
}

test('a client reaches exactly what the rules list, and reads only the errors that are meant for it', async (t) => {
  t.timeout(600_000)
  const seen = new Set()
  for (let seed = 1; seed <= times(2, 200); seed++)
    for (const answer of await check(t, seed, new SimulatedNetwork(seed))) seen.add(answer)
  t.deepEqual([...seen].sort(), ['denied', 'hidden', 'meant', 'value'])
})

async function checkOnSockets(t, firstSeed, lastSeed) {
  for (let seed = firstSeed; seed <= lastSeed; seed++) {
    t.timeout(300_000)
    await check(t, seed, new RealNetwork())
  }
}

slowTest('a client reaches exactly what the rules list, over WebSockets and HTTP [real time]', (t) =>
  checkOnSockets(t, 1, 1),
)

slowTest(
  'a client reaches exactly what the rules of further programs list, over WebSockets and HTTP [real time] [release]',
  (t) => checkOnSockets(t, 2, times(5, 100)),
)

test("a client reads nothing that a cache's loader or a router's key function throws", async (t) => {
  const world = new World({ seed: 1 })
  const leak = () => {
    throw new Error(SECRET)
  }
  const logged = []
  let page = null
  world.add('server', async (machine) => {
    const system = await machine.createSystem({
      admit: () => ({ id: 'ada' }),
      expose: [exposed(Lobby, { messages: ['refs'] }), exposed(Order, { messages: ['get'] })],
      log: (_level, _path, line, error) => void logged.push(`${line} ${inspect(error)}`),
    })
    const target = system.spawn(actor(Order, () => ({ get: () => 1 })))
    const refs = [
      cache(new MemoryStore({ maxEntries: 1 }), { load: leak }),
      balancer({ strategy: new RoundRobin(), targets: [target], key: leak }),
    ].map((definition) => system.spawn(definition))
    system.register(Order, refs[0])
    system.register(Lobby, system.spawn(actor(Lobby, () => ({ refs: () => refs }))))
  })
  world.add('page', async (machine) => (page = await machine.createClient({ seeds: machine.others })))
  await world.start()
  for (const ref of await world.during(page.find(Lobby).then((lobby) => lobby.ask('refs')))) {
    const error = await t.throwsAsync(world.during(ref.ask('get', 'key')))
    t.is(error.cause.causeCode, 'INTERNAL')
    t.true(logged.some((line) => line.includes(error.message.split(' ').at(-1)) && line.includes(SECRET)))
  }
})
