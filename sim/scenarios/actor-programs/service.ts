import {
  type Actor,
  actor,
  bounded,
  type Context,
  type Deferred,
  type Forwarded,
  type Handlers,
  type Protocol,
  protocol,
  type Ref,
  relayed,
} from '@troupe/core'
import { threaded } from '@troupe/core/threads'
import type { Journal } from './journal.ts'
import type { Ending, Request, Wait } from './program.ts'

type Answer = string | Deferred<string> | Forwarded

interface Filing {
  file: (request: Request) => string
}

interface Assistant extends Filing {
  lookUp: () => boolean
  run: (task: () => void) => void
}

interface Owed {
  readonly request: Request
  readonly reply: Deferred<string>
}

export interface Service {
  write: (request: Request) => string
  read: (request: Request) => string
  note: (note: { readonly key: string; readonly number: number; readonly bytes: Uint8Array }) => void
  finish: (owed: Owed) => void
  release: () => void
}
export const Service: Protocol<Service> = protocol<Service>('service')

/** A simulated thread shares this variable, whereas it would clone `args`. */
let journal: Journal

export function useJournal(next: Journal): void {
  journal = next
}

export function answerTo({ mark }: Request): string {
  return `answer ${mark}`
}

/** Prints one request at a time, so that others wait in its mailbox. */
const press = actor('press', () => ({
  async print(request: Request) {
    journal.entryOf(request).printedMs = journal.world.nowMs
    await journal.world.sleep(5 * request.ms)
    return answerTo(request)
  },
}))

/** Takes forwarded requests, and asks its press. */
const clerk = actor(protocol<Filing>('clerk'), (ctx) => {
  const own = ctx.spawn(press)
  return {
    file(request: Request) {
      const reply = ctx.reply<string>()
      ctx.ask(own, 'print', request).then(reply.resolve, reply.reject)
      return reply
    },
  }
})

const assistant = actor(protocol<Assistant>('assistant'), () => ({
  lookUp: () => true,
  run: (task: () => void) => task(),
  file: (request: Request) => journal.world.sleep(request.ms).then(() => answerTo(request)),
}))

/** Its driver takes no signal, so the connection opens even after a stop. */
export const session: Actor<object, number> = actor('session', async (ctx, connectMs: number) => {
  journal.instances++
  await journal.world.sleep(connectMs)
  ctx.onStop(() => void journal.cleanUps++)
  return {}
})

/** Does what each request says. */
function setup(ctx: Context<Service>): Handlers<Service> {
  const instance = journal.instances++
  const children: Record<Extract<Ending, `forward${string}`>, Ref<Filing>> = {
    forward: ctx.spawn(clerk),
    'forward-to-full': ctx.spawn(assistant, { mailbox: bounded({ capacity: 1 }) }),
    'forward-to-stopped': ctx.spawn(assistant),
  }
  const own = ctx.spawn(assistant)
  const stashed = new Set<string>()
  ctx.stop(children['forward-to-stopped'])
  ctx.onStop(() => void journal.cleanUps++)

  const waitFor = (wait: Wait, { ms }: Request): unknown => {
    if (wait === 'outside') return journal.world.sleep(ms)
    return wait === 'child' ? ctx.ask(own, 'lookUp') : null
  }

  const defer = (request: Request): Deferred<string> => {
    const reply = ctx.reply<string>()
    const owed = { request, reply }
    const later = (): Promise<Owed> => journal.world.sleep(request.ms).then(() => owed)
    if (request.ending === 'pipe') ctx.pipe(later(), 'finish')
    else if (request.ending === 'timer') ctx.after(request.ms, 'finish', owed)
    else if (request.ending === 'report') own.tell('run', () => void later().then(() => ctx.self.tell('finish', owed)))
    else void later().then(() => reply.resolve(answerTo(request)))
    return reply
  }

  const relay = (request: Request): Deferred<string> => {
    const reply = ctx.reply<string>()
    ctx.ask(children['forward-to-stopped'], 'file', request).catch((error) => reply.reject(relayed(error)))
    return reply
  }

  const end = (request: Request): Answer => {
    switch (request.ending) {
      case 'return':
        return answerTo(request)
      case 'refuse':
        return ctx.replyError(new Error(answerTo(request)))
      case 'throw':
        throw new Error(answerTo(request))
      case 'relay':
        return relay(request)
      case 'stash':
        stashed.add(request.mark)
        ctx.after(request.ms, 'release')
        return ctx.stash()
      case 'forward':
      case 'forward-to-full':
      case 'forward-to-stopped':
        return ctx.forward(children[request.ending], 'file', request)
      default:
        return defer(request)
    }
  }

  const waitAndEnd = async (request: Request): Promise<Answer> => {
    for (const wait of request.waits) await waitFor(wait, request)
    return end(request)
  }

  const handle = (request: Request): Answer | Promise<Answer> => {
    if (stashed.delete(request.mark)) return answerTo(request)
    journal.entryOf(request).runs.push(instance)
    return request.waits.length === 0 ? end(request) : waitAndEnd(request)
  }

  return {
    write: handle,
    read: handle,
    note: ({ number }) => void journal.tells.set(number, journal.tells.get(number)! + 1),
    finish: ({ request, reply }) => reply.resolve(answerTo(request)),
    release: () => ctx.unstash(),
  }
}

/** No simulated thread loads it. In the bundle of a scenario, `import.meta.url` itself is the program, which `threaded` refuses. */
const MODULE = new URL('service.ts', import.meta.url).href

const serial = actor(Service, setup)
const interleaving = actor(protocol<Service>('interleaving-service'), setup, { interleave: ['read'] })
const serialInThread = threaded(MODULE, serial)
const interleavingInThread = threaded(MODULE, interleaving)

export function serviceOf(interleaves: boolean, isThreaded: boolean): Actor<Service> {
  if (isThreaded) return interleaves ? interleavingInThread : serialInThread
  return interleaves ? interleaving : serial
}
