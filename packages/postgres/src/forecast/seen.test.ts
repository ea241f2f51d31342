import { expect, it } from 'vitest'
import { shownText } from './seen.ts'

it.each([
  ['SET app.email = "ada@x.eu"; table notes', 'SET app.email = ?; table notes'],
  ['begin;set local meridian.key to acme;commit', 'begin;set local meridian.key to ?;commit'],
  ['set "app.a=b"="ada;acme", acme; table notes', 'set "app.a=b"= ?; table notes'],
  ['set\n search_path TO"acme", public', 'set search_path TO ?'],
  ['set role "ada to acme"; set session authorization acme', 'set role ?; set session authorization ?'],
  ['set role = acme', 'set role = ?'],
  ['alter role app set app.email = "ada@x.eu"', 'alter role app set app.email = ?'],
  ['set app.email = "ada;acm', 'set app.email = ?'],
  ['update notes set body = title where id = 1', 'update notes set body = title where id = ?'],
  ['set transaction read only', 'set transaction read only'],
])('shows %j without the value of a SET', (shape, shown) => expect(shownText(shape)).toBe(shown))
