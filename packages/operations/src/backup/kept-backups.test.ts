import { cp, mkdir, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { formatTimestamp } from '@meridian/hlc'
import { ReadTierResponse } from '@meridian/protocol'
import { tempDir } from '@meridian/testkit'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { FolderPlace } from './folder-place.ts'
import { backupsIn, newestOf, pruneBackups, removeUnused } from './kept-backups.ts'
import { NEW_MANIFEST, partsOf, writeManifest } from './manifest.ts'
import { PartWriter } from './part.ts'
import type { Piece } from './part.ts'
import { verifyBackup } from './verify-backup.ts'

let opened: AsyncDisposableStack
let place: FolderPlace

beforeEach(async () => {
  opened = new AsyncDisposableStack()
  place = new FolderPlace(opened.use(await tempDir('backups')).path)
})
afterEach(() => opened.disposeAsync())

const id = (day: number) => `2026-12-0${day}T00-00-00-000Z`

/** A backup of two files. One is the same in all backups. */
async function backup(day: number, isComplete = true, lost: number[] = []): Promise<void> {
  const files = { place, id: id(day), secret: undefined }
  await place.put(`${id(day)}/begun`, Buffer.of())
  const before = newestOf(await backupsIn(place))?.manifest
  const pieces: Piece[] = before === undefined ? [] : partsOf(before).flatMap((part) => part.pieces)
  const earlier = new Map(pieces.map((piece) => [piece.sha256, piece]))
  const part = async (name: string, text: string) => {
    const writer = new PartWriter(files, name, ReadTierResponse, earlier)
    await writer.write({ records: [{ key: text, value: undefined }] })
    return { incarnation: '1', revision: '1', records: await writer.end() }
  }
  const [global, own] = [await part('global.records', 'same'), await part('region-a.records', `day ${day}`)]
  const stamp = formatTimestamp({ wallMs: Date.UTC(2026, 11, day), counter: 0, origin: 'g' })
  const rest = { version: '0', encrypted: false, stamp, data: [], lost }
  if (isComplete) await writeManifest(files, { ...NEW_MANIFEST, ...rest, global, regions: { a: own } })
}

const found = async () =>
  (await backupsIn(place)).backups.map((each) => [each.id, each.manifest === undefined ? 'incomplete' : 'complete'])
const intact = async (day: number | string) => {
  const files = { place, id: typeof day === 'number' ? id(day) : day, secret: undefined }
  return (await verifyBackup(files, new AbortController().signal, () => {})).problems
}

it('a file that did not change is stored once, and stays as long as a backup needs it', async () => {
  for (const day of [1, 2, 3]) await backup(day)
  expect((await place.list()).filter((file) => file.includes('global'))).toEqual([`${id(1)}/global.records.0`])
  expect((await pruneBackups(place, 2)).removed).toEqual([id(1)])
  expect(await found()).toEqual([2, 3].map((day) => [id(day), 'complete']))
  expect((await place.list()).filter((file) => file.startsWith(id(1)))).toEqual([`${id(1)}/global.records.0`])
  for (const day of [2, 3]) expect(await intact(day)).toEqual([])
  expect((await pruneBackups(place, 1)).removed).toEqual([id(2)])
  expect(await intact(3)).toEqual([])
})

it('backups that are not chosen stay with their files, and do not count', async () => {
  for (const day of [1, 2, 3, 4]) await backup(day)
  const isChosen = (each: string) => each === id(2) || each === id(3)
  expect((await pruneBackups(place, 1, () => {}, isChosen)).removed).toEqual([id(2)])
  for (const day of [1, 3, 4]) expect(await intact(day)).toEqual([])
})

it('an interrupted backup is never complete, and goes when a newer one is complete', async () => {
  await backup(1)
  await backup(2, false)
  expect(await found()).toEqual([
    [id(1), 'complete'],
    [id(2), 'incomplete'],
  ])
  // It may still be running.
  expect(await pruneBackups(place, 1)).toEqual({ removed: [], incomplete: [id(2)] })
  expect(await intact(2)).toEqual([expect.stringContaining('no complete backup')])
  await backup(3)
  expect(await pruneBackups(place, 2)).toEqual({ removed: [id(2)], incomplete: [] })
  expect(await found()).toEqual([1, 3].map((day) => [id(day), 'complete']))
  expect((await place.list()).filter((file) => file.startsWith(id(2)))).toEqual([])
})

it('a running backup keeps the files that it shares with one that is removed meanwhile', async () => {
  await backup(1)
  await backup(2)
  await backup(3, false)
  expect(await pruneBackups(place, 1)).toEqual({ removed: [id(1)], incomplete: [id(3)] })
  // Backup 3 has a file in the folder of backup 1.
  expect(await place.list()).toContain(`${id(1)}/global.records.0`)
  await removeUnused(place, await backupsIn(place))
  expect(await place.list()).toContain(`${id(1)}/region-a.records.0`)
})

const pathOf = (day: number, file = '') => join(place.name, id(day), file)
async function pruned(keep: number) {
  const problems: string[] = []
  return { removed: (await pruneBackups(place, keep, (each) => problems.push(each))).removed, problems }
}

const HARMS = {
  damaged: (path: string) => writeFile(path, 'other'),
  deleted: (path: string) => rm(path),
  unreadable: (path: string) => rm(path).then(() => mkdir(path)),
}

it.each(Object.entries(HARMS))('a new backup does not share a file that is %s', async (_, harm) => {
  await backup(1)
  await harm(pathOf(1, 'global.records.0'))
  await backup(2)
  expect(await intact(1)).toEqual([expect.stringContaining('global.records.0')])
  expect(await intact(2)).toEqual([])
})

it.each(Object.entries(HARMS))('prune does not count a backup with a file that is %s', async (_, harm) => {
  for (const day of [1, 2, 3]) await backup(day)
  await harm(pathOf(3, 'region-a.records.0'))
  expect(await pruned(1)).toEqual({
    removed: [id(1)],
    problems: [expect.stringContaining(`${id(3)} cannot be restored`)],
  })
  expect(await intact(2)).toEqual([])
})

it('prune keeps the last backup that has the data of all ranges', async () => {
  for (const day of [1, 2, 3, 4]) await backup(day, true, day > 2 ? [7] : [])
  expect(await pruned(1)).toEqual({ removed: [id(1), id(3)], problems: [expect.stringContaining(`${id(2)} stays`)] })
})

it('an unreadable manifest stops no work on other backups, and keeps the files that it may need', async () => {
  for (const day of [1, 2]) await backup(day)
  const manifest = await place.get(`${id(2)}/manifest.json`)
  await writeFile(pathOf(2, 'manifest.json'), '{')
  await rm(pathOf(1, 'manifest.json'))
  for (const day of [3, 4]) await backup(day)
  expect((await backupsIn(place)).backups.map(({ problem }) => problem)).toEqual([
    expect.stringContaining('manifest.json cannot be read'),
    undefined,
    undefined,
  ])
  expect(await pruned(1)).toEqual({ removed: [id(3)], problems: [expect.stringContaining(id(2))] })
  await writeFile(pathOf(2, 'manifest.json'), manifest ?? '')
  for (const day of [2, 4]) expect(await intact(day)).toEqual([])
})

it('a file that cannot be deleted is reported, and the others are deleted', async () => {
  for (const day of [1, 2]) await backup(day)
  await mkdir(pathOf(1, 'notes'))
  expect(await pruned(1)).toEqual({ removed: [id(1)], problems: [expect.stringContaining('notes is not deleted')] })
  expect(await place.list()).not.toContain(`${id(1)}/region-a.records.0`)
})

it.each([
  ['renamed', rename],
  ['copied', (from: string, to: string) => cp(from, to, { recursive: true })],
])('a backup that was %s is listed, verified, and never pruned', async (_, move) => {
  for (const day of [1, 2]) await backup(day)
  await move(pathOf(2), join(place.name, 'before upgrade'))
  await backup(3)
  expect((await pruned(1)).problems).toEqual([])
  expect(await found()).toEqual([id(3), 'before upgrade'].map((name) => [name, 'complete']))
  expect(await intact('before upgrade')).toEqual([])
})
