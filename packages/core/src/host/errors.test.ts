import test from 'ava'
import { describe, withoutSecrets } from './errors.ts'

test('a message hides the credentials and the query of a URL', (t) => {
  t.is(withoutSecrets('postgres://ada:p@ss/w?rd@db/shop?password=x'), 'postgres://***@db/shop?***')
  t.is(withoutSecrets('ada:secret@db:5432'), 'ada:***@db:5432')
  t.is(withoutSecrets('ws://a:7001/'), 'ws://a:7001/')
})

test('a string with many schemes is described in linear time', (t) => {
  t.is(describe('://'.repeat(200_000)), `"${'://'.repeat(16)}..."`)
})
