// [slow] [real time]
import { once } from 'node:events'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { startGateway } from './gateway.ts'

// The gateway answers it without a file system.
const REQUEST = 'OPTIONS / HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n'

test('a closing gateway answers the first request of a connection that it has accepted', async (t) => {
  const gateway = await startGateway({}, { port: 0 })
  const dial = () => connect(new URL(gateway.url).port, '127.0.0.1')
  const late = dial()
  await once(late, 'connect')
  // Connections are accepted in order.
  const used = dial()
  used.write(REQUEST)
  await once(used, 'data')

  const closed = gateway.close(60_000)
  late.write(REQUEST)

  t.regex(await text(late).catch(String), /^HTTP\/1.1 200/)
  await closed
})
