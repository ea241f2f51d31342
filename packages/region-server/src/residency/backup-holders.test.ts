import { ManualClock } from '@meridian/loop/testing'
import { waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { backupHolders } from './backup-holders.ts'
import { findCopies, spanOf } from './find-copies.ts'

const ALL = { keyspace: 'shop', start: '', end: '' }
const place = (name, region = 'us') => [name, { name, region, url: `s3://b/${name}` }]

function region(...places) {
  const tasks = []
  const runBackupTask = (task) => new Promise((resolve, reject) => tasks.push({ task, resolve, reject }))
  const sources = {
    region: 'us',
    globalView: { backupPlaces: new Map(places), payloads: { isCurrent: () => true } },
    runBackupTask,
    clock: new ManualClock(),
  }
  const ask = () => findCopies('us', backupHolders(sources, 4000), [spanOf(ALL)])
  const task = (at) => waitFor('the task', () => tasks[at], { everyMs: 1 })
  return { clock: sources.clock, view: sources.globalView, tasks, task, ask }
}

it('a slow reading is not known at first, serves the next reports, and is then made again', async () => {
  const { clock, tasks, task, ask } = region(place('main'), place('far', 'eu'))
  const first = ask()
  const { resolve } = await task(0)
  await clock.advance(4000)
  expect(await first).toMatchObject({ copies: [], unasked: [{ reason: expect.stringContaining('ask again') }] })
  resolve({ ranges: [{ ...ALL, backup: 's3://b/main/1' }], incomplete: [] })
  expect(await ask()).toMatchObject({ copies: [{ kind: 'backup', holders: ['s3://b/main/1'] }], unasked: [] })
  expect(tasks).toHaveLength(1)
  await clock.advance(60_000)
  const later = ask()
  ;(await task(1)).resolve({ ranges: [], incomplete: [] })
  expect(await later).toEqual({ copies: [], unasked: [] })
})

it('a place whose record has not reached the region leaves the answer open', async () => {
  const { view, ask } = region()
  view.payloads.isCurrent = () => false
  expect(await ask()).toMatchObject({ unasked: [{ region: 'us', name: 'backup places' }] })
})

it('places take turns; an error and an incomplete backup leave the answer open', async () => {
  const { tasks, task, ask } = region(place('a'), place('b'))
  const answer = ask()
  const { reject } = await task(0)
  expect(tasks).toHaveLength(1)
  reject(new Error('no bucket'))
  ;(await task(1)).resolve({ ranges: [], incomplete: ['s3://b/b/1'] })
  expect((await answer).unasked.map(({ reason }) => reason)).toEqual([
    'no bucket',
    expect.stringContaining('s3://b/b/1 is incomplete'),
  ])
})
