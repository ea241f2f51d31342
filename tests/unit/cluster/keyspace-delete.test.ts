import { encodeSettings, jobKey, operationId, SETTINGS_KEY } from '@meridian/topology'
import { expect, test } from 'vitest'
import { run } from '../../support/run-command.ts'
import { startRegions, WEST } from '../../support/two-regions.ts'

test('keyspace delete shows and asks first, goes on after Ctrl-C, and may be repeated', async () => {
  await using regions = await startRegions()
  const { east, json, commit } = regions
  const settings = {
    regionLeaseMs: 9000,
    nodeLeaseMs: 6000,
    maxClockOffsetMs: 500,
    clusterVersion: 7,
    moratorium: false,
    earlier: [],
  }
  await commit('put', SETTINGS_KEY, encodeSettings(settings))
  const names = async () =>
    (await json('keyspace list')).keyspaces.map(({ keyspace }: { keyspace: string }) => keyspace)

  const planned = { exit: 0, dryRun: true, already: false, ranges: 1, owners: [WEST], fenceMs: 9432, job: null }
  expect(await json('keyspace delete thin --dry-run')).toMatchObject(planned)
  expect(await run(east, 'keyspace delete thin')).toMatchObject({ exit: 2, stderr: expect.stringContaining('--yes') })
  expect(await names()).toEqual(['thin', 'wide'])

  // No server runs jobs here.
  const interrupted = await run(east, 'keyspace delete thin --yes --operation d --reason test', (text, interrupt) => {
    if (text.includes('remove')) interrupt()
  })
  expect(interrupted).toMatchObject({ exit: 130, stderr: expect.stringContaining('meridian ops wait d') })
  expect(await names()).toEqual(['wide'])
  expect((await run(east, 'ops list')).stdout).toMatch(/d +remove +delete the keyspace thin/)
  expect(await json('keyspace delete thin --no-wait')).toMatchObject({
    exit: 0,
    already: true,
    job: { operation: 'd', kind: 'delete-keyspace', keyspace: 'thin', reason: 'test', ended: false },
  })

  const end = (phase: string): Promise<void> => {
    const texts = { operation: 'd', kind: 'delete-keyspace', subject: '', note: '', reason: '', requester: '' }
    const job = { ...texts, phase, order: {}, startedWallMs: 1, updatedWallMs: 2 }
    return commit('put', jobKey(operationId('d')), Buffer.from(JSON.stringify(job)))
  }
  let ended: Promise<void> | undefined
  expect(await run(east, 'ops wait d', () => void (ended ??= end('failed')))).toMatchObject({ exit: 4 })
  await ended
  await end('done')
  expect(await json('ops wait d')).toMatchObject({ exit: 0, operation: { phase: 'done' } })
  expect(await run(east, 'keyspace delete thin')).toMatchObject({
    exit: 0,
    stdout: 'nothing to do: keyspace thin is deleted already\n',
  })
})
