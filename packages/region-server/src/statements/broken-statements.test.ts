import { expect, it } from 'vitest'
import { answeringServer } from '../../test/answering-server.ts'
import { brokenBy, refusalOf } from './broken-statements.ts'

const remedy = (text, ...tables) => ({
  kind: '',
  text,
  tables: tables.map((name) => ({ name, columns: ['id'] })),
  sql: '',
})
const CONDITION = remedy('Add a condition.')
const MEMBERS = remedy('Make members a directory table.', 'members')
const statement = (text, remedies, route = 'forwarded') => ({
  text,
  need: 'complete-copy',
  route,
  why: 'reads all',
  calls: 1,
  agoMs: 0,
  remedies,
})

/** Restricts a tenant to `eu`. With `isSecond`, another is restricted to `us`, so that no owner has all tenants. */
function preview(statements, directory = [], isSecond = false) {
  const { server, range, signal } = answeringServer({ ReadUsage: { statements: { statements, countedMs: 1e9 } } })
  const changes = ['eu', ...(isSecond ? ['us'] : [])].map((owner) => ({
    from: range,
    to: { owner, standbys: [], residency: [owner] },
  }))
  const outcome = { home: undefined, changes, staying: () => [range] }
  return brokenBy(server, 'shop', outcome, Promise.resolve({ mixedWrites: [] }), Promise.resolve(directory), signal)
}

it('prints three forwarded statements and each remedy once, and lists all with their remedies', async () => {
  const remedies = [CONDITION, CONDITION, MEMBERS, MEMBERS, MEMBERS]
  const { crossings, forwardedStatements } = await preview(remedies.map((each, n) => statement(`table t${n}`, [each])))
  // The same statements would wait in `eu`.
  expect(crossings.filter((line) => !line.includes(' wait'))).toEqual([
    expect.stringMatching(/: table t0 \[.*\] Add a condition.$/),
    expect.stringMatching(/: table t1 \[.*\]$/),
    expect.stringMatching(/: table t2 \[.*\]$/),
    'and 2 rarer statements, which --json lists',
    'advice for 3 statements with 6 calls: Make members a directory table.',
    '  members: id',
    '  meridian schema kind shop members --to directory',
  ])
  expect(forwardedStatements).toMatchObject(remedies.map(({ text }) => ({ remedies: [{ text }] })))
})

it('prints a statement once for all regions in which it has the same fate', async () => {
  const { refusals, brokenStatements } = await preview([statement('table t', [])], [], true)
  expect(refusals).toEqual([expect.stringMatching(/^would be refused in eu, us .*: table t \[2 calls seen/)])
  expect(brokenStatements).toHaveLength(2)
})

it('does not repeat the advice to make a directory table that exists', async () => {
  const statements = [
    statement('cured', [MEMBERS]),
    statement('half cured', [CONDITION, MEMBERS]),
    statement('not cured', [remedy('Make both.', 'members', 'teams')]),
  ]
  expect(await preview(statements, ['members'])).toMatchObject({
    forwardedStatements: [{ text: 'half cured', remedies: [CONDITION] }, { text: 'not cured' }],
    advice: [{ remedy: { text: 'Make both.' } }],
  })
})

it('names the statements that the first move would make wait, and stops for a frequent one that has a remedy', async () => {
  const statements = [
    { ...statement('table members', [MEMBERS]), calls: 100 },
    { ...statement('by a login', [{ ...remedy('No change is needed.'), kind: 'none' }]), calls: 500 },
    statement('typed by hand', [CONDITION]),
    { ...statement('by a key', [CONDITION]), need: 'row-in-copy' },
  ]
  const { server, range, signal } = answeringServer({ ReadUsage: { statements: { statements, countedMs: 1e9 } } })
  const from = { ...range, standbys: ['eu'] }
  const changes = [{ from, to: { owner: 'eu', standbys: [range.owner] } }]
  const outcome = { home: undefined, changes, staying: () => [from] }
  const mixed = Promise.resolve({ mixedWrites: [] })
  const { crossings, waitingStatements } = await brokenBy(server, 'shop', outcome, mixed, Promise.resolve([]), signal)
  expect(new Set(waitingStatements.map(({ text }) => text))).toEqual(
    new Set(['by a login', 'table members', 'typed by hand']),
  )
  expect(crossings.join('\n')).toMatch(/^would wait .*: table members .*max_age.*members --to directory$/s)
  expect(refusalOf([], waitingStatements)?.summary).toMatch(/^1 statement .* would wait .* --force$/)
  const rare = waitingStatements.filter(({ text }) => text !== 'table members')
  expect(refusalOf([], rare)).toBeUndefined()
})
