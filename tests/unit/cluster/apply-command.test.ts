import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { openSettings } from '@meridian/global'
import { tempDir } from '@meridian/testkit'
import { encodeRange, keyspaceName, rangeKey } from '@meridian/topology'
import { expect, test } from 'vitest'
import { run } from '../../support/run-command.ts'
import { EAST, startRegions } from '../../support/two-regions.ts'

const FILE = `
settings: { regionLease: 12s }
keyspaces:
  - { name: thin, residency: [eu-west, us-east], ranges: [{ start: '', owner: eu-west }] }
  - name: towns
    ranges:
      - { start: '', owner: us-east, standbys: [] }
      - { start: FR, owner: eu-west, standbys: [], residency: [eu-west] }
roles: [{ name: mover, permissions: ['range:transfer'] }]
grants: [{ who: 'group:Domain Admins', roles: [mover, viewer] }]
`

test('apply makes rules, settings and roles as the file says, and export reads them back', async () => {
  let thin
  await using regions = await startRegions(undefined, async ({ store, globalView }) => {
    thin = () => globalView.ranges.list(keyspaceName('thin'))[0]
    const settings = { regionLeaseMs: 9000, nodeLeaseMs: 3000, maxClockOffsetMs: 500, moratorium: false }
    await openSettings(store, settings, new AbortController().signal)
    return {
      wallMs: Date.now,
      settingsComplaint: () => undefined,
      globalView: new Proxy(globalView, {
        get: (view, name) => (name === 'clusterVersion' ? 4 : Reflect.get(view, name, view)),
      }),
    }
  })
  await using dir = await tempDir('apply')
  const file = join(dir.path, 'cluster.yaml')
  const given = async (text: string, command: string) => {
    await writeFile(file, text)
    return regions.json(`${command} -f ${file}`)
  }
  expect(await given(FILE.replace('viewer', 'king'), 'apply')).toMatchObject({
    error: { message: expect.stringMatching(/cluster\.yaml:10:.*no role king/) },
  })
  const { exit, steps, unlisted } = await given(FILE, 'diff')
  expect([exit, steps[0].kind]).toEqual([6, 'set-settings'])
  expect(unlisted).toEqual([expect.stringContaining('wide')])
  expect(await given(FILE, 'apply --prune')).toMatchObject({
    error: { message: expect.stringMatching(/of wide will be deleted.*--yes/) },
  })
  expect(await given(FILE, 'apply')).toEqual({ exit: 0, dryRun: false, steps, held: [], unlisted })
  expect(await given(FILE, 'diff')).toMatchObject({ exit: 0, steps: [] })
  const { stdout } = await run(regions.east, 'export')
  for (const part of ['regionLease: 12s', 'residency', 'Domain Admins']) expect(stdout).toContain(part)
  expect(await given(stdout, 'diff')).toMatchObject({ exit: 0, steps: [] })

  const moved = FILE.replace(
    'eu-west, standbys: [], residency: [eu-west]',
    'us-east, standbys: [], residency: [us-east]',
  )
    .replace('[eu-west, us-east]', 'none')
    .replace('mover, viewer', 'mover')
  expect(await given(moved, 'apply')).toMatchObject({ exit: 6, held: [expect.stringContaining('viewer')] })
  expect(await given(moved, 'apply --revoke')).toMatchObject({ exit: 0, steps: [{ kind: 'revoke' }] })
  expect(await given(moved, 'diff')).toMatchObject({ exit: 0, steps: [] })

  await regions.commit('put', rangeKey(thin().keyspace, thin().start), encodeRange({ ...thin(), returnTo: EAST }))
  const before = "keyspaces: [{ name: thin, ranges: [{ start: '', owner: us-east }] }]"
  expect(await given(before, 'apply')).toMatchObject({
    exit: 6,
    steps: [],
    held: [expect.stringContaining('takeover')],
  })
})
