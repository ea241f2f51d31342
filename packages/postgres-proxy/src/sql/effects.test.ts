import fc from 'fast-check'
import { expect, test } from 'vitest'
import { keyNamesOf } from '../login/key-names.ts'
import { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, int16, message } from '../wire/messages.ts'
import { sqlEffects } from './effects.ts'
import { StatementWatch } from './statement-watch.ts'

const NAMES = keyNamesOf('app.tenant_id')
const effects = (sql: string, backslashes = false) => sqlEffects(sql, NAMES, () => backslashes)
const value = (tenant: string | undefined) => ({ tenant, isLocal: false })
const local = (tenant: string | undefined) => ({ tenant, isLocal: true })
/** `ASKED`: the proxy asks the database for the tenant afterwards. */
const [RESET, REFUSED, ASKED, NONE] = ['reset', 'unclear', 'asked', 'none']

/** What the last of the messages means. */
function meaning(messages: Buffer[], backslashes = false) {
  const watch = new StatementWatch(
    () => NAMES,
    () => backslashes,
  )
  try {
    const found = messages
      .map((whole) => {
        const reader = new MessageReader()
        reader.push(whole)
        reader.advance()
        return watch.read(reader)
      })
      .at(-1)
    if (found !== REFUSED && watch.statement?.maySetKey === true) return ASKED
    return typeof found === 'object' ? { tenant: found.tenant, isLocal: found.isLocal } : found
  } catch (error) {
    // The tenant is not UTF-8.
    expect(error).toMatchObject({ code: '22023' })
    return REFUSED
  }
}
const ofQuery = (sql: string, backslashes = false) =>
  meaning([message(CLIENT.query, Buffer.from(`${sql}\0`))], backslashes)

test.each([
  [`SET meridian.key = '42'`, value('42')],
  [`/* a /* b */ c */ set session "meridian"."key" to 42; select 1`, value('42')],
  [`set meridian . key = 42`, value('42')],
  [`;set meridian.key=$x$it's$x$`, value(`it's`)],
  [`set meridian.key = E'it''s'`, value(`it's`)],
  [`select pg_catalog.set_config('Meridian.Key', '7', FALSE) as key;`, value('7')],
  ['set meridian.key to default', value(undefined)],
  ['reset meridian.key', RESET],
  ['RESET app.tenant_id', RESET],
  ['DISCARD ALL', RESET],
  ['close all; unlisten *; reset all;', RESET],
  ['set local meridian.key = 1', local('1')],
  [`begin; set local role app; SET LOCAL App.Tenant_Id TO '1'; select 1; commit`, local('1')],
  [`select set_config('meridian.key', '1', true)`, local('1')],
  [`select set_config('app.user', 'x', true), set_config('app.tenant_id'::text, CAST(7 AS text), 't')`, local('7')],
  [`select set_config('app.tenant_id', ('7')::text, true)`, local('7')],
  [`select set_config('app.tenant_id', null, true)`, local(undefined)],
  [`/* meridian.key='42' */ select 1`, local('42')],
  [`select 1 /*action='a,b',app.tenant_id='caf%C3%A9',db:main*/;`, local('café')],
  [`select 1 /*application:Shop,app.tenant_id:7*/`, local('7')],
  [`select 1 /*application:My Shop,job:,meridian.key:42*/`, local('42')],
  [`select 1 /* meridian.key='42' action='show' */`, local('42')],
  [`select 1 /*meridian.key='42',route='/a',x-y/z='1'*/`, local('42')],
  [`select 1 /* it's for meridian.key=42 */`, local('42')],
  [`-- meridian.key: 42\nselect 1`, local('42')],
  [`select 1 /*route='/a, meridian.key=7',meridian.key='42'*/`, local('42')],
  [`select 1 /*route='/a, meridian.key=7'*/`, NONE],
  [`select 1 /* meridian.key=Acme Corp */`, REFUSED],
  [`select 1 /* meridian.key="42" */`, REFUSED],
  [`select 1 /* {"meridian.key": 42} */`, REFUSED],
  [`select 1 /* meridian.key='42 */`, REFUSED],
  [`select 1 /* meridian.key=,a=1 */`, REFUSED],
  [`select 1 /* route:/a?meridian.key=7 */`, REFUSED],
  [`select set_config(k, v, true) from t; select 1`, REFUSED],
  [`select set_config(k, v, true) from t; commit`, ASKED],
  [`/* meridian.key=1 */ set local app.tenant_id = 1`, local('1')],
  [`/* meridian.key=1 */ set local app.tenant_id = 2`, REFUSED],
  ['commit; set local meridian.key = 1', ASKED],
  ['commit; set local meridian.key = 1; table notes', REFUSED],
  ['commit; /* meridian.key=1 */ table notes', REFUSED],
  ['set meridian.key = acme', ASKED],
  ['set meridian.key = acme; table notes', REFUSED],
  [`set meridian.key = E'\\x41'`, ASKED],
  [`set meridian.key = 1; reset all`, ASKED],
  [`set meridian.key = 1; reset all; table notes`, REFUSED],
  [`reset all; set meridian.key = 1`, ASKED],
  [`table notes; set meridian.key = 1`, ASKED],
  [`table notes; set meridian.key = 1; table notes`, REFUSED],
  [`begin; set meridian.key = 1`, value('1')],
  [`set role app; set meridian.key = 1; table notes`, value('1')],
  [`select set_config('meridian.key', f(), false) || (select body from notes)`, REFUSED],
  [`select set_config('meridian.key', '1', false), * from notes`, REFUSED],
  [`select set_config('app.tenant_id', id::text, true) from firms`, ASKED],
  [`select set_config('app.tenant_id', "?3", true)`, ASKED],
  [`do $$ begin set meridian.key = 1; end $$`, REFUSED],
  [`alter role app set meridian.key = 1`, NONE],
  [`select current_setting('meridian.key')`, NONE],
  [`select 1 -- ; set meridian.key = 1`, NONE],
  [`select 1 /* set meridian.key = 1 */`, NONE],
  [`select '/* meridian.key=1 */'`, NONE],
  [`select E'\\'; set meridian.key = 1'`, NONE],
  [`update t set reset = 1`, NONE],
])('the tenant after %s', (sql, key) => expect(ofQuery(sql)).toEqual(key))

const UUID = '0b9e6c1e-5f6d-4d3a-9c1b-2f1f6a7e8d90'
const binary = (hex: string) => Buffer.from(hex.replaceAll('-', ''), 'hex')
test.each([
  [`select set_config('meridian.key', $2, false)`, [], ['x', '7'], value('7')],
  ['select set_config($1, $2, $3)', [], ['app.tenant_id', '7', binary('01')], local('7')],
  ['select set_config($1, $2, true)', [], ['app.user', '7'], NONE],
  [`select set_config('app.tenant_id', $1::text, true)`, [21], [binary('3132')], local('12594')],
  [`select set_config('app.tenant_id', $1::text, true)`, [], [binary('3132')], local('12')],
  [`select set_config('app.tenant_id', $1::uuid::text, true)`, [], [binary(UUID)], local(UUID)],
  [`select $1 /* app.tenant_id='7' */`, [], ['8'], local('7')],
])('the tenant after %s with types %j', (sql, types, values, key) => {
  const formats = values.map((each) => int16(typeof each === 'string' ? 0 : 1))
  const fields = values.flatMap((each) => [each.length, Buffer.from(each)])
  const parse = message(CLIENT.parse, 's', sql, int16(types.length), ...types)
  const bind = message(
    CLIENT.bind,
    '',
    's',
    int16(values.length),
    ...formats,
    int16(values.length),
    ...fields,
    int16(0),
  )
  expect(meaning([parse, bind])).toEqual(key)
})

test.each([
  [`set App.Name = 1; set session a.b.c to 2; set work_mem = 1`, ['app.name', 'a.b.c'], false],
  [`set a . b = 1`, ['a.b'], false],
  [`set/**/a.b = 1`, ['a.b'], false],
  [`SET SESSION "a.b" = 1`, ['a.b'], false],
  [`select set_config('a.b'::text, f(1, 2), false)`, ['a.b'], false],
  [`select set_config($1, $2, true)`, [], false],
  [`select set_config($1, f('a.b', true), false)`, [], true],
  [`select set_config('a.' || x, '', $1)`, [], true],
  [`select 'set a.b = 1'`, [], false],
])('the custom settings of %s', (sql, names, isUnknown) => {
  const found = effects(sql)
  expect([[...(found?.settings ?? [])], found?.hasUnknownSetting ?? false]).toEqual([names, isUnknown])
})

const WORDS = ['set', 'meridian.key', 'set_config', 'reset all', 'do', 'e', '=', '1', '$1', 'false']
const SIGNS = [' ', ';', "'", '"', '\\', '$$', '$a$', '/*', '*/', '--', '\n', '(', ')', ',', '.', '\xff']
const noise = fc.array(fc.constantFrom(...WORDS, ...SIGNS), { maxLength: 40 }).map((parts) => parts.join(''))

test("a user's text in a string has no effect, and as a tenant it is read exactly", () => {
  fc.assert(
    fc.property(noise, fc.boolean(), (text, backslashes) => {
      const literal = `'${text.replaceAll(backslashes ? /['\\]/g : /'/g, '$&$&')}'`
      const found = effects(`insert into t values (${literal})`, backslashes)
      expect([found?.key, found?.settings.size ?? 0]).toEqual([undefined, 0])
      const wanted = backslashes && text.includes('\\') ? ASKED : value(text)
      expect(ofQuery(`set meridian.key = ${literal}`, backslashes)).toEqual(wanted)
    }),
    { numRuns: 300 },
  )
})

test('any text is read to its end, and sets a tenant only if it names the setting', () => {
  fc.assert(
    fc.property(noise, (text) => {
      if (typeof ofQuery(text) === 'object') expect(text).toContain('meridian.key')
    }),
    { numRuns: 3000 },
  )
})

test.each(['/*', 'set ', ' ', '$a', '$a$', "''", 'a.', 'set_config('])('a long run of %j takes linear time', (part) => {
  expect(effects(`set ${part.repeat(50_000)} meridian.`)?.key).toBeUndefined()
  expect(effects(`/* a='${part.repeat(50_000)} meridian. */`)?.key).toBeUndefined()
})
