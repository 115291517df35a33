import { InvalidOptionError } from '../../host/errors.ts'
import type { Ref } from '../../kernel/actor/ref.ts'
import { alwaysRestart } from '../../kernel/supervision/strategies.ts'
import type { ActorSystem } from '../../system/actor-system.ts'
import { checkSystem } from '../../system/awaited.ts'
import { LocalSystem } from '../../system/local-system.ts'
import { singletonManager } from './manager.ts'
import type { SingletonManager } from './messages.ts'
import { checkSingletonOptions, type SingletonOptions } from './options.ts'
import { SingletonRef, SingletonRoute, singletonProxy } from './proxy.ts'

/**
 * An actor that runs once in the cluster. It starts on the oldest member that has called this function, of a role if you set one.
 * Call it on each node that may host it or sends to it.
 *
 * A host that was paused may be replaced without knowing it. So send the fencing token with each request to a resource:
 * `fenced` of `@troupe/strategies/failover` refuses older ones.
 *
 * ```ts
 * const jobs = singleton(system, { name: 'jobs', service: (fence) => scheduler(fence) })
 * jobs.tell('run', 'backup')
 * ```
 * @returns a ref that reaches it wherever it runs. While there is no host, messages wait on this node
 * @throws {UnknownOptionError | InvalidOptionError} also for a system without the option `membership`
 * @throws {NameTakenError} when this node has called it with that name before
 */
export function singleton<P>(system: ActorSystem, options: SingletonOptions<P>): Ref<P> {
  checkSystem('singleton', system)
  const settings = checkSingletonOptions(options)
  if (!(system instanceof LocalSystem) || system.members.length === 0)
    throw new InvalidOptionError('singleton', 'system', 'a system with the "membership" option', system)
  const { name, handOverMs, bufferMessages, bufferBytes } = settings
  const route = new SingletonRoute()
  // With these prefixes the proxy of one singleton never has the name of another one's manager.
  const proxyName = `to-singleton-${name}`
  const target = `/user/${proxyName}`
  const buffer = {
    name,
    bufferMessages,
    bufferBytes,
    cbor: system.cbor,
    lost: (reason: 'mailbox-full', message: string, payload: unknown) =>
      system.dropped(reason, target, message, payload, null),
  }
  const supervise = alwaysRestart
  const proxy = system.spawn<never>(singletonProxy(route, buffer), { name: proxyName, supervise })
  const post = { system, route, proxy }
  const manager = system.spawn<SingletonManager>(singletonManager(settings, post), {
    name: `singleton-${name}`,
    supervise,
  })
  system.onStop('before-stop', `singleton ${name}`, async () => {
    // The stop goes on, also when the singleton could not move in time.
    await manager.ask('leave', undefined, { timeoutMs: 2 * handOverMs }).catch(() => {})
  })
  return new SingletonRef<P>(proxy, route, buffer)
}
