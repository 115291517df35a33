import test from 'ava'
import { changeMap } from './control-group.ts'

function controlGroup() {
  return {
    map: { epoch: 1, lastNumber: 0 },
    writes: 0,
    beforeWrite() {},
    async ask(name, payload) {
      if (name === 'read') return this.map
      this.writes++
      this.beforeWrite()
      const isDone = payload.epoch === this.map.epoch
      if (isDone) this.map = { ...payload.map, epoch: payload.epoch + 1 }
      return { isDone }
    },
  }
}

const counted = (map) => ({ ...map, lastNumber: map.lastNumber + 1 })

test('concurrent changes of the shard map share a write, and are repeated after a conflict', async (t) => {
  const control = controlGroup()
  control.beforeWrite = () => {
    if (control.writes === 1) control.map = { epoch: 2, lastNumber: 100 }
  }
  await Promise.all(Array.from({ length: 24 }, () => changeMap(control, counted)))
  t.deepEqual([control.map.lastNumber, control.writes], [124, 2])
})

test('a change that was planned for one epoch notices an earlier change in its write', async (t) => {
  const control = controlGroup()
  await Promise.all([changeMap(control, counted), changeMap(control, (map) => (map.epoch === 1 ? counted(map) : map))])
  t.is(control.map.lastNumber, 1)
})

test('a failed change of the shard map does not fail one that waits behind it', async (t) => {
  const control = controlGroup()
  const later = []
  control.beforeWrite = () => {
    if (control.writes > 1) return
    later.push(changeMap(control, counted))
    throw new Error('no leader')
  }
  await t.throwsAsync(changeMap(control, counted), { message: 'no leader' })
  await Promise.all(later)
  t.is(control.map.lastNumber, 1)
})
