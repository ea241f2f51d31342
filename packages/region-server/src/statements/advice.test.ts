import { keyspaceName } from '@meridian/topology'
import { expect, it } from 'vitest'
import { adviceFor, withCommands } from './advice.ts'

const NONE = { kind: '', text: '', tables: [], sql: '', command: '' }
const directory = (...names: string[]) => ({ ...NONE, tables: names.map((name) => ({ name, columns: [] })) })

it('puts keys first, ranks directory tables by the calls of each, and quotes names for a shell', () => {
  const statements = [
    { text: 'a', calls: 10, remedies: [directory('teams', "o'; ls")] },
    { text: 'b', calls: 4, remedies: [directory('members')] },
    { text: 'c', calls: 2, remedies: [{ ...NONE, sql: 'alter table "$x";' }, directory('members')] },
    { text: 'e', calls: 2, remedies: [{ ...NONE, child: { name: 'notes', via: ['a', 'b'] } }] },
    { text: 'f', calls: 1, remedies: [{ ...NONE, child: { name: 'notes', via: ['a', 'c'] } }] },
    { text: 'd', calls: 99, remedies: [NONE] },
  ].map((each) => withCommands(each, keyspaceName('shop')))
  expect(
    adviceFor(statements, keyspaceName('shop')).map((each) => [each.remedy?.command, each.statements, each.calls]),
  ).toEqual([
    ['meridian schema kind shop notes --to tenant --via a --via b --via c', 2, 3],
    [`meridian schema run shop -- psql -c 'alter table "$x";'`, 1, 2],
    ['meridian schema kind shop members --to directory', 2, 6],
    [String.raw`meridian schema kind shop teams 'o'\''; ls' --to directory`, 1, 10],
  ])
})
