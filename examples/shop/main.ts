/** Customers order while one of five servers is killed, a sixth is added, and one is drained. No order is lost. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { KeyspaceStatus, Row } from 'troupe/data'
import { type ProcessCluster, startProcesses } from 'troupe/server'
import { checkOut } from './checkout/demo.ts'
import { serveCheckouts } from './checkout/server.ts'
import { serve } from './server.ts'
import type { Order, Tea } from './shop.ts'

const TEAS = ['assam', 'darjeeling', 'oolong', 'sencha', 'pu-erh', 'matcha']
const TEAS_OF_EACH = 1_000
const CUSTOMERS = 8

let cluster: ProcessCluster
let ordered = 0
let isOpen = true

/** Sends a request to one server after the other until one answers. */
async function request<T>(path: string, method = 'GET'): Promise<T> {
  for (let i = ordered; ; i++) {
    const servers = cluster.processes.filter(({ pid }) => pid !== null)
    try {
      const response = await fetch(`${servers[i % servers.length]!.url}/${path}`, { method })
      if (response.ok) return (await response.json()) as T
    } catch {
      // The server was killed or has stopped.
    }
    await sleep(50)
  }
}

async function buy(): Promise<void> {
  while (isOpen) {
    const number = ordered++
    await request(`orders/${number}/${TEAS[number % TEAS.length]}`, 'PUT')
  }
}

const status = (): Promise<readonly KeyspaceStatus[]> => request('status')

/** Prints the number of copies on each server every second, until all copies are in place. */
async function settled(event: string, isDone: (all: readonly KeyspaceStatus[]) => boolean = () => true): Promise<void> {
  for (let note = event; ; note = '') {
    const all = await status()
    const copies = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => {
      const mine = all.flatMap(({ nodes }) => nodes.filter((node) => node.name === name))
      return String(mine.reduce((sum, node) => sum + node.copies, 0) || '').padStart(5)
    })
    console.log(`${copies.join('')}${String(ordered).padStart(9)}  ${note}`.trimEnd())
    if (all.every(({ isReady, missing, moving }) => isReady && missing + moving === 0) && isDone(all)) return
    await sleep(1_000)
  }
}

async function main(): Promise<void> {
  console.log('    a    b    c    d    e    f   orders')
  cluster = await startProcesses(import.meta.url, ['a', 'b', 'c', 'd', 'e'], { args: ['serve'] })
  await settled('five servers start')
  for (const tea of TEAS) await request(`stock/${tea}/${TEAS_OF_EACH}`, 'PUT')
  const buying = Array.from({ length: CUSTOMERS }, buy)
  await sleep(1_000)

  await cluster.get('c').kill()
  await settled('c is killed')
  await cluster.add('f')
  const copiesOf = (all: readonly KeyspaceStatus[], name: string): number =>
    all.flatMap(({ nodes }) => nodes).reduce((sum, node) => sum + (node.name === name ? node.copies : 0), 0)
  await settled('f is added', (all) => copiesOf(all, 'f') > 0)
  for (const { nodes } of (await status()).slice(0, 1))
    await request(`drain/${nodes.find((node) => node.name === 'b')!.id}`, 'POST')
  await settled('b is drained', (all) => copiesOf(all, 'b') === 0)
  await cluster.get('b').kill('SIGTERM')

  isOpen = false
  await Promise.all(buying)
  const orders = await request<Row<Order>[]>('orders')
  const stock = await request<Row<Tea>[]>('stock')
  const packed = orders.filter(({ value }) => value.state === 'packed').length
  const left = stock.reduce((sum, { value }) => sum + value.left, 0)
  console.log(`${ordered} orders, ${packed} packed; ${TEAS.length * TEAS_OF_EACH} teas, ${left} left`)
  console.log(packed === ordered && left === TEAS.length * TEAS_OF_EACH - ordered ? 'nothing is lost' : 'WRONG')
  await Promise.all(cluster.processes.map((server) => server.kill('SIGTERM')))
  await cluster.stop()
}

const [role, count = 500] = process.argv.slice(2)
if (role === 'serve') await serve()
else if (role === 'checkout') await checkOut(new URL(import.meta.url), Number(count))
else if (role === 'serve-checkouts') await serveCheckouts()
else await main()
