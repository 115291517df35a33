import { type ActorSystem, sharedSystem } from 'troupe'
import { type HttpHandler, httpHandler, startServer } from 'troupe/server'
import { rules } from './access.ts'
import { Sessions } from './auth.ts'
import { sendMail } from './mail.ts'
import { joinServices, type Services } from './services.ts'

export interface Node extends Services {
  sessions: Sessions
  handler: HttpHandler
}

let joined: Promise<Node> | undefined

/** The node of this process. It starts on the first call, because `next build` loads this file too. */
export function node(): Promise<Node> {
  joined ??= join()
  return joined
}

/** Next.js runs this file several times, and `next dev` again after each change. The node stays, and gets the new handlers and rules. */
async function join(): Promise<Node> {
  const system = await sharedSystem('app', start, { expose: [rules], reload: process.env.NODE_ENV === 'development' })
  const services = joinServices(system, sendMail)
  return { ...services, sessions: new Sessions(system, services), handler: httpHandler(system) }
}

/** This runs once in a process, so a change here needs a restart. */
function start(): Promise<ActorSystem> {
  // This reads the settings that README.md lists.
  return startServer({
    // Next.js listens on PORT, and app/troupe/[...path]/route.ts mounts the handler.
    server: null,
    // `next dev` takes another port if 3000 is busy, so the folder must not depend on the port.
    env: { DATA_FOLDER: 'data', ...process.env },
    admit: async ({ headers }) => (await node()).sessions.of(new Headers({ cookie: headers.cookie ?? '' })),
  })
}
