import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'

import { tempDir } from '@meridian/testkit'
import { expect, test } from 'vitest'

import { loadLatencyTable, loadWan } from './round-trips-file.ts'

async function file(name: string, content: string | Uint8Array) {
  const folder = await tempDir('round-trips')
  const path = join(folder.path, name)
  await writeFile(path, content)
  return { path, [Symbol.asyncDispose]: () => folder[Symbol.asyncDispose]() }
}

const ROWS = 'from;to;ms\r\nSão Paulo;Zürich;200,5\r\nSão Paulo;Tokyo;270\r\nZürich;Tokyo;230\r\n'

test.each([
  ['UTF-8 with a byte order mark', Buffer.from(`\uFEFF${ROWS}`)],
  ['UTF-16, which spreadsheets write as "Unicode text",', Buffer.from(`\uFEFF${ROWS}`, 'utf16le')],
])('a file in %s is read', async (_, bytes) => {
  await using own = await file('rtts.csv', bytes)
  const table = await loadLatencyTable(own.path)
  expect(table.regions.map(({ name }) => name)).toEqual(['São Paulo', 'Zürich', 'Tokyo'])
  expect(table.rttMs('sao-paulo', 'zurich')).toBe(200.5)
})

test('the round trips of a topology can be in any table, and regions are found by the names of the topology', async () => {
  await using own = await file('rtts.csv', 'from,to,ms\nus-east-1,eu-west-1,70.5\nus-east-1,mx-central-1,60\n')
  const matrix = await loadWan(own.path, ['us-east', 'eu-west'])
  expect(matrix.regionIds).toEqual(['us-east', 'eu-west'])
  expect(matrix.rttMs('eu-west', 'us-east')).toBe(70.5)
  await expect(loadWan(own.path, ['eu-west', 'mx-central'])).rejects.toThrow(/eu-west-1 and mx-central-1 is missing/)
})

test('a file in the format of regions/wan keeps its places and display names', async () => {
  const yaml =
    'name: own\nregions: [{ id: a, displayName: Home, latitude: 10, longitude: 20 }, { id: b }]\nrttMs: { a: { b: 3 } }\n'
  await using own = await file('own.yaml', yaml)
  const table = await loadLatencyTable(own.path)
  expect(table.find('home')).toMatchObject({ id: 'a', displayName: 'Home', place: { latitude: 10, longitude: 20 } })
  expect(table.rttMs('a', 'b')).toBe(3)
})

test('a file in Windows-1252 is refused, because its names would change', async () => {
  await using own = await file('rtts.csv', Buffer.from(ROWS, 'latin1'))
  await expect(loadLatencyTable(own.path)).rejects.toThrow(':2:1 this line is not UTF-8')
})
