import { type Protocol, protocol, type Ref } from '@troupe/core'
import { type Cache, cache, distributedCache, MemoryStore } from '@troupe/strategies/caching'
import type { DrillOptions } from '@troupe/testkit'
import { joinCluster, sleep } from '../program.ts'
import { type Changes, type Name, nameOn } from './changes.ts'

const PRODUCTS = 31
const LOAD_MS = 50

/** `field` is the name that the loading release gives to the changed field. */
type Product = { readonly field: Name }
type App = { readonly products: Ref<Pick<Cache<Product>, 'get'>>; readonly field: Name }

/** A distributed cache that states the version of its values. A read fails if it gets a value of the other release. */
export function catalog(changes: Changes): DrillOptions<App> {
  const ownerOn = (name: string): Protocol<Cache<Product>> => protocol<Cache<Product>>(`products-${name}`)
  return {
    async start(node) {
      const system = await joinCluster(node)
      const field = nameOn(node, changes.field)
      const load = (): Promise<Product> => sleep(node, LOAD_MS).then(() => ({ field }))
      system.register(ownerOn(node.name), system.spawn(cache<Product>(new MemoryStore(), { version: node.version })))
      const caches = (): Record<string, Ref<Cache<Product>> | undefined> =>
        Object.fromEntries(system.members.map(({ name }) => [name, system.findAll(ownerOn(name))[0]]))
      return { products: system.spawn(distributedCache<Product>({ caches, load })), field }
    },
    async request({ products, field }, index) {
      const product = await products.ask('get', `product-${index % PRODUCTS}`)
      if (product?.field !== field) throw new Error(`a product has the field ${product?.field} instead of ${field}`)
    },
    perSecond: 5,
  }
}
