import { expect, test } from 'vitest'
import { SERVER } from '../wire/messages.ts'
import { shapeOf } from './shape.ts'
import { NamedStatements, UNKNOWN } from './statements.ts'
import type { Statement } from './statements.ts'

const statementOf = (sql: string): Statement => ({ ...UNKNOWN, sql, shape: shapeOf(sql, () => false) })

test.each([
  ['deallocate A', ['DEALLOCATE'], ['A', 'b']],
  ['DEALLOCATE PREPARE "A";', ['DEALLOCATE'], ['a', 'b']],
  ['deallocate a; deallocate b', ['DEALLOCATE', 'DEALLOCATE'], ['A']],
  ['deallocate all', ['DEALLOCATE ALL'], []],
  ['discard all', ['DISCARD ALL'], []],
  ['deallocate a', [], ['a', 'A', 'b']],
])('%s with the answers %j leaves %j', (sql, tags, left) => {
  const [named, names] = [new NamedStatements(), ['a', 'A', 'b']]
  for (const name of names) named.add(name, statementOf('select 1'))
  named.sent(statementOf(sql))
  for (const tag of tags) named.noteResponse(SERVER.commandComplete, tag, false, true)
  named.noteResponse(SERVER.ready, 'I', true, false)
  expect(names.filter((name) => named.get(name) !== UNKNOWN)).toEqual(left)
})

test('a statement in use outlives any number of others, and a forgotten one counts as a change of the tenant', () => {
  const [named, used] = [new NamedStatements(), statementOf('select 1')]
  const long: Statement = { ...UNKNOWN, sql: ' '.repeat(1 << 20), effect: { kind: 'reset' } }
  named.add('used', used)
  for (let at = 0; at < 100; at++) {
    named.add(`s${at}`, long)
    expect(named.get('used')).toBe(used)
  }
  expect([named.keyCount, named.get('s0').effect]).toEqual([31, { kind: 'refused' }])
})

test('a forgotten statement does not escape the checks of its locks', () => {
  const named = new NamedStatements()
  named.add('lock', statementOf('select pg_advisory_lock(1)'))
  for (let at = 0; at < 32; at++) named.add(`s${at}`, { ...UNKNOWN, sql: ' '.repeat(1 << 20) })
  expect(named.get('lock').effect).toEqual({ kind: 'refused' })
})
