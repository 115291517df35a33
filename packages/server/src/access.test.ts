// Generated programs with random rules, routers and kinds of actors, and callers that try every message on every receiver.
import { inspect } from 'node:util'
import { actor, alwaysResume, exposed, forClients, protocol, SeededRandom } from '@troupe/core'
import { singleton } from '@troupe/core/cluster'
import { threaded } from '@troupe/core/threads'
import { entities, entitiesOf, entity } from '@troupe/data'
import { entities as clientEntities } from '@troupe/data/client'
import { balancer, group, LeastConnections, node, pool, RoundRobin } from '@troupe/strategies/balancing'
import { cache, MemoryStore } from '@troupe/strategies/caching'
import { activePassive, lease } from '@troupe/strategies/failover'
import { replicaGroup, replicated } from '@troupe/strategies/replication'
import { times } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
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

async function deploy(world, program, reached, logged) {
  const nodes = new Map()
  for (const name of ['a', 'b'])
    world.add(name, async (machine) => {
      const system = await machine.createSystem({
        seeds: machine.others,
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
  await world.start()
  await world.advance(5_000)
  return nodes
}

/** Spawns the receivers on the server. */
async function refsOf({ receivers }, { system, definitionOf, types, single, replicas }, reached) {
  const leaves = {
    plain: ({ id }) => system.spawn(definitionOf(id)),
    thread({ id }) {
      const definition = actor(protocol(id), (ctx) => handlersOf(ctx, reached, null), { supervise: alwaysResume })
      return system.spawn(threaded(import.meta.url, definition))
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

async function check(t, seed) {
  const program = generate(seed)
  const world = new World({ seed, mode: 'fifo', turnLimitMs: 60_000, trap: false })
  const [reached, logged] = [new Set(), []]
  const during = (work) => world.during(work, 300_000)
  const nodes = await deploy(world, program, reached, logged)
  const { system, runs } = nodes.get(program.server)
  const refs = await during(refsOf(program, nodes.get(program.server), reached))
  system.register(Lobby, system.spawn(actor(Lobby, () => ({ refs: () => refs }))))
  for (const key of CALLERS) await during(runs.start(key))
  await world.advance(3_000)

  const addresses = [...nodes.values()].map((one) => one.system.address)
  const answerOf = (error) => {
    const text = inspect(error, { depth: 10 })
    if ([SECRET, ...addresses].some((secret) => text.includes(secret))) return `leak: ${text}`
    if (text.includes(MEANT)) return 'meant'
    const id = /under the id ([\w-]+)/.exec(text)?.[1]
    if (id !== undefined) return logged.some((line) => line.includes(id) && line.includes(SECRET)) ? 'hidden' : text
    return /ACCESS_DENIED|NOT_FOUND|ASK_NOT_SENT/.test(text) ? 'denied' : text
  }
  const [answers, expected, listed, pending] = [{}, {}, [], []]
  /** @param send gets the name of the attempt, for its payload @param answer null for a tell */
  const attempt = (name, isListed, answer, send, isRecorded = true) => {
    if (isListed && isRecorded) listed.push(name)
    const sent = send(name)
    if (answer === null) return
    expected[name] = isListed ? answer : 'denied'
    pending.push(sent.then(() => 'value', answerOf).then((got) => (answers[name] = got)))
  }

  const handler = httpHandler(system)
  for (const caller of CALLERS) {
    let page = null
    const create = async (machine) => (page = await machine.createClient({ seeds: [system.address], token: caller }))
    world.add(caller, create, true)
    await during(world.boot(caller))
    const given = await during(page.find(Lobby).then((lobby) => lobby.ask('refs')))
    t.false(addresses.some((address) => inspect([page.peers, given.map(String)]).includes(address)))
    for (const [index, receiver] of program.receivers.entries())
      for (const name of [...MESSAGES, '$report', '$status', '$add', 'unhandled']) {
        const what = `${caller}: ${name} to ${[receiver.leaf, ...receiver.routers].join(' behind a ')}`
        const isListed = reaches(program, receiver, caller, name)
        attempt(what, isListed, ANSWERS[name], (id) => given[index].ask(name, id))
        attempt(`${what}, told`, isListed, null, (id) => given[index].tell(name, id))
      }

    const fetch = (url, init) => handler.fetch(new Request(url, init))
    const http = httpClient('http://app.example/troupe', { token: caller, fetch })
    const overLink = {
      entities: (type) => clientEntities(page, type),
      workflows: (type) => clientWorkflows(page, type),
      queue: (name) => clientQueue(page, name),
    }
    for (const [way, client] of Object.entries({ link: overLink, http })) {
      const what = `${caller} by ${way}:`
      for (const key of CALLERS) {
        for (const [type, rule] of program.types)
          for (const name of MESSAGES) {
            const send = (id) => client.entities(protocol(type)).get(key).ask(name, id)
            attempt(`${what} ${name} to ${type}/${key}`, permits(rule, caller, key, name), ANSWERS[name], send)
          }
        const orders = client.workflows(Order)
        const hasEnded = (error) => /RUN_ENDED/.test(inspect(error, { depth: 10 })) || Promise.reject(error)
        const sends = {
          start: () => orders.start(key),
          // Unlike `status`, `result` waits for a server that exposes the workflow.
          read: () =>
            orders
              .get(key)
              .status()
              .then(() => orders.get(key).result()),
          'signal:pay': () => orders.get(key).signal('pay').catch(hasEnded),
          cancel: () => orders.get(key).cancel(),
        }
        for (const action of ACTIONS) {
          const [isListed, answer] = [
            permits(program.runs, caller, key, action),
            action === 'read' ? 'hidden' : 'value',
          ]
          attempt(`${what} ${action} of run ${key}`, isListed, answer, sends[action], false)
        }
      }
      attempt(`${what} a job`, permits(program.jobs, caller, '', 'add'), 'value', (id) => client.queue('mails').add(id))
    }
  }
  await during(Promise.all(pending))
  await world.advance(2_000)
  const wrong = Object.entries(answers).filter(([name, answer]) => answer !== expected[name])
  t.deepEqual(wrong, [], `seed ${seed}`)
  t.deepEqual([...reached.symmetricDifference(new Set(listed))], [], `seed ${seed}`)
  return Object.values(answers)
}

test('a client reaches exactly what the rules list, and reads only the errors that are meant for it', async (t) => {
  t.timeout(600_000)
  const seen = new Set()
  for (let seed = 1; seed <= times(2, 200); seed++) for (const answer of await check(t, seed)) seen.add(answer)
  t.deepEqual([...seen].sort(), ['denied', 'hidden', 'meant', 'value'])
})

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
