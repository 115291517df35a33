import test from 'ava'
import { RenewedMap } from './renewed.ts'

/** Enough to replace the inner map several times. */
const CHURN = 2_000

function churn(map: RenewedMap<number, number>): void {
  for (let key = 100; key < CHURN; key++) {
    map.set(key, key)
    map.delete(key)
  }
}

test('a renewed map keeps its entries and their order while others come and go', (t) => {
  const map = new RenewedMap<number, number>()
  for (const key of [3, 1, 2]) map.set(key, 10 * key)
  churn(map)
  t.deepEqual([...map.values()], [30, 10, 20])
  t.deepEqual([map.size, map.get(1), map.has(100), map.delete(100), map.delete(1)], [3, 10, false, false, true])
})

test('an iteration of a renewed map sees the changes that are made during it', (t) => {
  const map = new RenewedMap<number, number>()
  for (const key of [1, 2]) map.set(key, key)
  const seen: number[] = []
  for (const value of map.values()) {
    seen.push(value)
    if (value !== 1) continue
    churn(map)
    map.delete(2)
    map.set(3, 3)
  }
  t.deepEqual(seen, [1, 3])
})
