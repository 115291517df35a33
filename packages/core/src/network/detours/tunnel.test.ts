import test from 'ava'
import { Step, Tunnel } from './tunnel.ts'

/** One end of a tunnel, with the packets that it has sent, and what its handlers have got. */
function end() {
  const packets: [step: number, offset: number, bytes: Uint8Array][] = []
  const events: string[] = []
  const send = (step: number, offset: number, bytes = new Uint8Array(0)) => void packets.push([step, offset, bytes])
  const tunnel = new Tunnel('peer', { via: 'c', send, release: () => {} }, { defer: (task) => task() })
  tunnel.open({
    frame: ({ length }) => events.push(`frame ${length}`),
    drain: () => events.push('drain'),
    close: (_, reason) => events.push(reason),
  })
  const passTo = (other: { tunnel: Tunnel }): void => {
    for (const packet of packets.splice(0)) other.tunnel.receive(...packet)
  }
  return { tunnel, packets, events, passTo }
}

test('a tunnel ends on both sides at a lost frame, and delivers no later one', (t) => {
  const [a, b] = [end(), end()]
  for (const length of [1, 2, 3]) a.tunnel.send(new Uint8Array(length))
  a.packets.splice(1, 1)

  a.passTo(b)
  b.passTo(a)

  t.deepEqual(b.events, ['frame 1', 'frames were lost at "c"'])
  t.deepEqual(a.events, ['frames were lost at "c"'])
  t.false(a.tunnel.send(new Uint8Array(1)))
})

test('a tunnel is full with 1 MiB in flight, and drains when that has arrived', (t) => {
  const [a, b] = [end(), end()]
  let frames = 1
  while (a.tunnel.send(new Uint8Array(64 * 1024))) frames++
  t.is(frames, 17)

  a.passTo(b)
  t.true(b.packets.every(([step]) => step === Step.arrived))
  b.passTo(a)

  t.deepEqual(a.events, ['drain'])
  t.is(a.tunnel.bufferedBytes, 0)
})
