import { createRequire } from 'node:module'
import { Server } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { cached, type Store, storeOf } from './by-hand.ts'
import { HOST, type Order, type Start, TIMEOUT_MS } from './contestant.ts'

/** Moleculer with its TCP transporter, which needs no broker in between, and its default serializer and balancer. */
export const start: Start = async (role, ports, peersFolder) => {
  const { ServiceBroker, Transporters } = createRequire(`${peersFolder}/`)('moleculer')
  const urls = Object.entries(ports).map(([name, port]) => `${HOST}:${port}/${name}`)
  const transporter = new Transporters.TCP({ udpDiscovery: false, port: ports[role], urls, gossipPeriod: 1 })
  stayOnLoopback(transporter)
  const broker = new ServiceBroker({ nodeID: role, transporter, logger: false, requestTimeout: TIMEOUT_MS })
  const connect = (service: string): Store => {
    const [read, write] = [`${service}.read`, `${service}.write`]
    return { read: (id) => broker.call(read, { id }), write: (order) => broker.call(write, order) }
  }
  const name = role.split('-')[0]!
  if (role !== 'caller') {
    const store = storeOf(role, connect)
    const actions = {
      read: ({ params }: { params: Pick<Order, 'id'> }) => store.read(params.id),
      write: ({ params }: { params: Order }) => store.write(params),
    }
    broker.createService({ name, actions })
  }
  await broker.start()
  const next = { caller: ['node'], node: ['primary'], primary: ['backup1', 'backup2'] }[name] ?? []
  const wanted = role === 'caller' ? 2 : 1
  while (next.some((one) => broker.registry.getActionEndpoints(`${one}.read`)?.count() !== wanted)) await sleep(50)
  return role === 'caller' ? cached(connect('node')) : {}
}

/** The transporter has no option for its address: it would listen on all interfaces, and dial the name of the host. */
function stayOnLoopback(transporter: { getNodeAddress(): string }): void {
  transporter.getNodeAddress = () => HOST
  const { listen } = Server.prototype
  Server.prototype.listen = function (this: Server, options: object, listening: () => void) {
    return listen.call(this, { ...options, host: HOST }, listening)
  } as typeof listen
}
