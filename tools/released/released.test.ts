import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { fieldsOf, missingFields } from './json-fields.ts'
import { pinnedNodeVersion } from './pinned-node.ts'

it('the oldest Node that is declared is the one that tests run', async () => {
  const read = (file: string) => readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8')
  const version = await pinnedNodeVersion('node-floor')
  expect(read('tools/launcher/versions.sh')).toContain(`NODE_FLOOR=${version}\n`)
  expect(JSON.parse(read('package.json')).engines.node).toBe(`>=${version}`)
})

describe('the comparison of JSON documents', () => {
  const released = fieldsOf({ rows: [{ key: 'a', count: 1, end: null }] }, 'json scan ')

  it.each([
    ['a new field', { rows: [{ key: 'a', count: 1, end: 'b', more: true }] }, []],
    ['an empty list', { rows: [] }, []],
    ['a renamed field', { rows: [{ name: 'a', count: 1, end: null }] }, ['json scan .rows[].key string']],
    ['another type', { rows: [{ key: 'a', count: '1', end: null }] }, ['json scan .rows[].count number']],
    ['a missing field that was null', { rows: [{ key: 'a', count: 1 }] }, ['json scan .rows[].end none']],
  ])('%s', (_, document, missing) => {
    expect(missingFields(released, fieldsOf(document, 'json scan '))).toEqual(missing)
  })
})
