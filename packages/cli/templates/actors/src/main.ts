import { startNode } from 'troupe/server'
import { Stock, stock } from './stock.ts'

// This starts a system and its console, with the settings that README.md lists. A local node joins no cluster.
const system = await startNode({ local: true })

// A ref is the only way to reach an actor. Registering it lets others find it by its protocol.
const ref = system.spawn(stock, { name: 'stock' })
system.register(Stock, ref)

const teas = await ref.ask('add', { name: 'tea', count: 3 })
console.log(`teas: ${teas}`)
