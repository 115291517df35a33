import { type Actor, actor, protocol } from '@troupe/core'
import { type Output, output } from '@troupe/core/rx'
import { threaded } from '@troupe/core/threads'
import { type Cache, cache, Lru, MemoryStore } from '@troupe/strategies/caching'
import { type PayloadKey, payloadOf } from './shapes.ts'

export interface Service {
  echo: (payload: unknown) => unknown
  take: (payload: unknown) => void
  publish: (order: { readonly key: PayloadKey; readonly count: number }) => void
  values: Output<unknown>
}

export const Service = protocol<Service>('service')
export const Cached = protocol<Cache<unknown>>('cached')

export const service: Actor<Service> = actor(Service, (ctx) => {
  const values = output(ctx, 'values')
  return {
    echo: (payload) => payload,
    take: (_payload) => {},
    publish({ key, count }) {
      for (let i = 0; i < count; i++) values.next(payloadOf(key))
    },
    values: values.handler,
  }
})

export const cached: Actor<Cache<unknown>> = cache(() => new MemoryStore({ policy: new Lru(), maxEntries: 1 }), {
  load: (key) => payloadOf(key as PayloadKey),
})

export const serviceInThread: Actor<Service> = threaded(import.meta.url, service)
export const cachedInThread: Actor<Cache<unknown>> = threaded(import.meta.url, cached)
