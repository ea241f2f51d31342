// Compares the table in docs/internals/settings.md with the custom settings that schema.sql reads and writes.

import { readFileSync } from 'node:fs'
import { expect, it } from 'vitest'

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')

interface Use {
  readonly setting: string
  /** Undefined outside a function, as in the condition of a trigger. */
  readonly inFunction: string | undefined
  /** Undefined for a read. */
  readonly lifetime: 'transaction' | 'session' | undefined
}

/** The arguments of the call whose opening parenthesis precedes `sql`. */
function argumentsAt(sql: string): string {
  let depth = 1
  for (const token of sql.matchAll(/'[^']*'|[()]/g)) {
    if (token[0] === '(') depth += 1
    if (token[0] === ')') depth -= 1
    if (depth === 0) return sql.slice(0, token.index)
  }
  throw new Error(`the call does not end: ${sql.slice(0, 80)}`)
}

function usesIn(statement: string): Use[] {
  // The copy of a function for one table has a number after its name.
  const inFunction = /^create (?:or replace )?function meridian\.(\w+?)(?:_\d+)?\(/i.exec(statement)?.[1]
  return [...statement.matchAll(/\b(current_setting|set_config)\((?='+(meridian\.\w+)')/g)].map((call) => {
    const [opening, kind, setting = ''] = call
    if (kind === 'current_setting') return { setting, inFunction, lifetime: undefined }
    const isLocal = /\btrue\s*$/.test(argumentsAt(statement.slice(call.index + opening.length)))
    return { setting, inFunction, lifetime: isLocal ? 'transaction' : 'session' }
  })
}

const uses = read('packages/postgres/schema.sql')
  .split(/^(?=create )/im)
  .flatMap(usesIn)

const functionsIn = (cell: string): string[] => cell.match(/(?<=`)\w+(?=`)/g) ?? []

const rows = [...read('docs/internals/settings.md').matchAll(/^\| `meridian\..*/gm)].map(([line]) => {
  const [, setting = '', , writer = '', reader = '', , lifetime = ''] = line.split('|').map((cell) => cell.trim())
  return { setting: setting.replaceAll('`', ''), writers: functionsIn(writer), readers: functionsIn(reader), lifetime }
})

it('the page has one row for each custom setting of schema.sql', () => {
  expect(uses.length).toBeGreaterThan(100)
  expect(rows.map(({ setting }) => setting)).toEqual([...new Set(uses.map(({ setting }) => setting))].toSorted())
})

it.each(rows)('the row of $setting has its writers, true readers and its lifetime', (row) => {
  const own = uses.filter(({ setting }) => setting === row.setting)
  const writes = own.filter(({ lifetime }) => lifetime !== undefined)
  const readers = own.filter(({ lifetime }) => lifetime === undefined).map(({ inFunction }) => inFunction)
  expect(new Set(row.writers)).toEqual(new Set(writes.map(({ inFunction }) => inFunction)))
  expect(readers).toEqual(expect.arrayContaining(row.readers))
  expect(['transaction', 'session', 'either']).toContain(row.lifetime)
  if (row.lifetime !== 'either') expect(writes.filter(({ lifetime }) => lifetime !== row.lifetime)).toEqual([])
})
