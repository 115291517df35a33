import { setTimeout as sleep } from 'node:timers/promises'
import { entities } from 'troupe/data'
import { startNode } from 'troupe/server'
import { account } from './account.ts'

// This starts a node with a store on disk and a console, with the settings that README.md lists.
const system = await startNode()

// A ref reaches its entity on any node. The first message creates the entity.
const accounts = entities(system, account)
const ada = accounts.get('ada')

// A first request. It fails while most nodes are down. With its id it is safe to repeat: ada pays once.
const id = `start-${system.uid}`
while (!system.stopped) {
  try {
    // This node becomes a member when a majority of the seeds is running.
    await system.ready({ members: 1, timeoutMs: 30_000 })
    const isPaid = await ada.ask('transfer', { to: 'bob', cents: 250 }, { id, timeoutMs: 60_000 })
    const balance = await ada.ask('balance')
    console.log(isPaid ? `ada has paid bob 250 cents, and has ${balance} left` : 'ada cannot pay bob')
    break
  } catch (error) {
    console.log(`waiting for a quorum: ${error}`)
    await sleep(1_000)
  }
}
