/** Replaces `src/main.ts` of the created project. Its parent process sends the requests. */
import { appendFileSync } from 'node:fs'
import { startNode } from 'troupe/server'
import { shop } from './shop.ts'

const { SHOP_RELEASE, CHARGES_FILE } = process.env
const system = await startNode()
const app = shop(system, Number(SHOP_RELEASE), (order, key) => appendFileSync(CHARGES_FILE!, `${order} ${key}\n`))

process.on('message', ([serial, method, argument]: [number, keyof typeof app, never]) => {
  app[method](argument).then(
    (value) => process.send!({ serial, value }),
    (error) => process.send!({ serial, error: String(error) }),
  )
})
process.channel?.unref()
