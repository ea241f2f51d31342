import { JobDriver, Jobs } from '@meridian/global'
import { AP, call, CITIES, EU, openOperationRig, US } from '@meridian/global/testing'
import { silentLogger, systemClock, unlessAborted } from '@meridian/loop'
import { waitFor } from '@meridian/testkit'
import { encodeRange, MeridianError, operationId, rangeKey } from '@meridian/topology'
import { expect, it } from 'vitest'
import { backupJobHandlers } from './backup-handlers.ts'
import { backupKind } from './backup-job.ts'
import { runBackupSchedules } from './backup-scheduler.ts'

const HOUR_MS = 3_600_000
const MAIN = { place: 'main', url: 's3://bucket/world', region: 'eu', encrypted: false, leaveOutRestricted: false }
const { signal } = call

/** Servers over one global tier in memory. The test answers their tasks, and sets the wall clock. */
async function openCluster() {
  const stack = new AsyncDisposableStack()
  const rig = stack.use(await openOperationRig())
  const { store, globalView: view, ownership, hlc } = rig
  const time = { wallMs: Date.parse('2027-01-15T12:00:00Z') }
  const wallMs = () => time.wallMs
  const clock = { ...systemClock, sleep: (ms, ended) => systemClock.sleep(Math.min(ms, 20), ended) }
  const tasks = []
  const start = (region, name = `${region}-s1`) => {
    const runBackupTask = (task, tell, ended) => {
      const answer = Promise.withResolvers()
      tasks.push({ ...task, ...answer, by: name, tell, ended })
      return unlessAborted(answer.promise, ended)
    }
    const sources = { region, globalView: view, runBackupTask, clock, wallMs }
    const kind = backupKind(sources)
    const jobs = new Jobs({ store, view, ownership, kinds: [kind], hlc, wallMs })
    const around = { clock: systemClock, log: silentLogger }
    const stopping = new AbortController()
    const candidate = { value: name, ttlMs: 60_000, random: () => 0.5, ...around }
    const running = Promise.all([
      new JobDriver({ store, view, ownership, jobs, ...around }).run(kind, candidate, stopping.signal),
      runBackupSchedules({ ...sources, jobs }, stopping.signal, { worked: () => {}, failed: () => {} }),
    ])
    const stop = async () => {
      stopping.abort(new Error('stopped'))
      await running
    }
    stack.defer(stop)
    const confinement = { has: (each) => each === AP }
    return {
      jobs,
      stop,
      handlers: backupJobHandlers(() => ({ ...sources, globalStore: store, ownership, jobs, confinement })),
    }
  }
  const { handlers, jobs } = start(US)
  let taken = 0
  const place = async () => (await handlers.listBackupPlaces({}, call)).places[0]
  return {
    ...rig,
    time,
    tasks,
    start,
    handlers,
    jobs,
    place,
    setPlace: (change = {}) => handlers.setBackupPlace({ ...MAIN, ...change }, call),
    setSchedule: () => handlers.setBackupSchedule({ place: 'main', every: '24h', at: '', keep: 2, maxAge: '' }, call),
    backUp: (operation, change = {}) =>
      handlers.startBackup({ place: 'main', operation, without: [], reason: '', requester: '', ...change }, call),
    nextTask: async () => {
      const task = await waitFor('a task', () => tasks[taken])
      taken += 1
      return task
    },
    made: (task, id) =>
      task.resolve({
        backup: `${task.url}/${id}`,
        wallMs: time.wallMs,
        checksum: 'c',
        bytes: 1,
        restricted: 0,
        remarks: [],
      }),
    until: (phase) =>
      waitFor(`the phase ${phase}`, async () => ((await place()).lastJob?.phase === phase ? place() : undefined)),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}

it.each([
  [{ place: '../main' }, /^place: write/],
  [{ url: '/srv/backups' }, /^url: write s3:/],
  [{ url: 's3://bucket/a/../b' }, /^url: write s3:/],
  [{ url: `s3://bucket/${'a'.repeat(200)}` }, /^url: write s3:/],
  [{ place: 'other', url: 's3://bucket/world/scheduled' }, /^url: it overlaps/],
  [{ place: 'other', url: 's3://bucket' }, /^url: it overlaps/],
  [{ region: 'mars' }, /no region mars/],
  [{ region: 'ap' }, /^region: ap is confined/],
])('the place %o is refused, and changes nothing', async (change, message) => {
  await using cluster = await openCluster()
  await cluster.setPlace()
  const { revision } = cluster.globalView
  await expect(cluster.setPlace(change)).rejects.toThrow(message)
  expect((await cluster.setPlace({ url: 's3://other', validateOnly: true })).place.url).toBe('s3://other')
  expect(await cluster.handlers.removeBackupPlace({ place: 'main', validateOnly: true }, call)).toEqual({
    removed: true,
  })
  expect(cluster.globalView.revision).toBe(revision)
})

it('only a server of its region makes the backup to a place, one at a time, and the next server goes on', async () => {
  await using cluster = await openCluster()
  await expect(cluster.backUp('b1')).rejects.toThrow('there is no main')
  await cluster.setPlace()
  await expect(cluster.backUp('', { validateOnly: true })).rejects.toMatchObject({ details: { owner: EU } })
  expect((await cluster.backUp('b1')).operation).toMatchObject({ phase: 'queued', subject: 'backup to main' })
  expect((await cluster.backUp('b1')).operation.operation).toBe('b1')
  for (const refused of [() => cluster.backUp('b2'), () => cluster.setPlace({ url: 's3://other' })])
    await expect(refused()).rejects.toThrow('meridian ops wait b1')

  const first = cluster.start(EU)
  const interrupted = await cluster.nextTask()
  interrupted.tell('verify', '1 of 2 ranges')
  expect((await cluster.until('verify')).lastJob.note).toBe('1 of 2 ranges')
  cluster.start(EU, 'eu-s2')
  await first.stop()
  expect(interrupted.ended.aborted).toBe(true)
  cluster.made(await cluster.nextTask(), 'one')
  expect((await cluster.until('done')).lastGood).toMatchObject({ backup: 's3://bucket/world/one', operation: 'b1' })
  expect(cluster.tasks).toMatchObject(['eu-s1', 'eu-s2'].map((by) => ({ by, kind: 'make', mark: undefined })))

  await cluster.backUp('b2')
  const aborted = await cluster.nextTask()
  await cluster.jobs.abort(operationId('b2'), 'enough', signal)
  await waitFor('the end of the task', () => aborted.ended.aborted)
  expect((await cluster.until('aborted')).lastGood.operation).toBe('b1')
})

it('two servers begin one backup in each period, and only a good one counts and lets older ones go', async () => {
  await using cluster = await openCluster()
  const { time, nextTask, until } = cluster
  for (const name of ['eu-s1', 'eu-s2']) cluster.start(EU, name)
  await cluster.setPlace()
  await cluster.setSchedule()
  const first = await nextTask()
  expect(first).toMatchObject({ kind: 'make', url: 's3://bucket/world/scheduled', mark: expect.any(String) })
  cluster.made(first, 'one')
  const prune = await nextTask()
  expect(prune).toMatchObject({ kind: 'prune', url: first.url, mark: first.mark, good: 'one', keep: 2 })
  expect((await cluster.place()).lastGood.backup).toBe(`${first.url}/one`)
  prune.reject(new MeridianError('CONFIG_INVALID', 'no permission'))
  expect(await until('done')).toMatchObject({
    overdue: false,
    schedule: { next: '2027-01-16T00:00:00.000Z', maxAge: '48h' },
    lastJob: { note: expect.stringContaining('retention failed: no permission') },
  })

  time.wallMs += 72 * HOUR_MS
  ;(await nextTask()).reject(new MeridianError('UNAVAILABLE', 'it is stored, and is not good'))
  expect(await until('failed')).toMatchObject({ overdue: true, lastGood: { backup: `${first.url}/one` } })
  time.wallMs += 6 * HOUR_MS
  cluster.made(await nextTask(), 'two')
  ;(await nextTask()).resolve({ removed: 0, problems: [] })
  expect(await until('done')).toMatchObject({ overdue: false })
  expect(cluster.tasks.map(({ kind }) => kind)).toEqual(['make', 'prune', 'make', 'make', 'prune'])
  expect(cluster.globalView.jobs.size).toBe(3)

  // As in a cluster that was rebuilt.
  time.wallMs += 1
  await cluster.handlers.removeBackupPlace({ place: 'main', validateOnly: false }, call)
  await cluster.setPlace()
  await cluster.setSchedule()
  expect((await nextTask()).mark).not.toBe(first.mark)
})

it('a range that may not be in the region of the place stops its backups, unless the place leaves it out', async () => {
  await using cluster = await openCluster()
  await cluster.cities()
  const [range] = cluster.globalView.ranges.list()
  const value = encodeRange({ ...range, standbys: [], residency: [US] })
  await cluster.store.txn(
    { guards: [], operations: [{ kind: 'put', key: rangeKey(CITIES, range.start), value }] },
    signal,
  )
  cluster.start(EU)
  await cluster.setPlace()
  await expect(cluster.backUp('b1')).rejects.toMatchObject({ code: 'RESIDENCY_VIOLATION' })
  await cluster.setSchedule()
  expect((await cluster.until('failed')).lastJob.note).toContain('may not hold 1 range of cities')
  expect(cluster.tasks).toEqual([])
  await cluster.setPlace({ leaveOutRestricted: true })
  expect((await cluster.backUp('b1')).restrictedKeyspaces).toEqual(['cities'])
  expect((await cluster.nextTask()).place).toMatchObject({ region: EU, leaveOutRestricted: true })
})
