import test from 'ava'
import { mediaTypeOf } from './media-type.ts'

test('the extension of a name decides its media type, in any case', (t) => {
  const types = {
    'a/b.HTML': 'text/html; charset=utf-8',
    'a.tar.gz': 'application/gzip',
    'a.avif': 'image/avif',
    'a.xml': 'application/xml',
    'a.ts': 'text/plain; charset=utf-8',
    'a.yml': 'text/plain; charset=utf-8',
  }
  for (const [name, type] of Object.entries(types)) t.is(mediaTypeOf(name), type)
  for (const name of ['png', 'a.png/b', 'a.', 'a.constructor', 'a.__proto__'])
    t.is(mediaTypeOf(name), 'application/octet-stream', name)
})
