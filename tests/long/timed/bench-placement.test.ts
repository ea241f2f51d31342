import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { freeBasePort, tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { launch } from '../../support/meridian-process.ts'

const RTT = { 'near-far': 120, 'near-mid': 40, 'mid-far': 90 }
const rtt = (a: string, b: string): number => (a === b ? 0 : (RTT[`${a}-${b}`] ?? RTT[`${b}-${a}`]))

it('measures a script of pgbench in every placement, beside its floor', { timeout: 900_000 }, async () => {
  await using folder = await tempDir('meridian-placement-')
  const [matrix, out, data] = ['rtt.csv', 'out', 'data'].map((name) => join(folder.path, name))
  await writeFile(matrix, 'from,near,mid,far\nnear,0,40,120\nmid,40,0,90\nfar,120,90,0\n')
  const ports = ['--base-port', String(await freeBasePort())]
  const ran = await launch(
    '--json',
    '--data',
    data,
    'bench',
    'placement',
    '--matrix',
    matrix,
    '--out',
    out,
    '--runs',
    '5',
    ...ports,
  )
  expect(ran.code, ran.err).toBe(0)
  const { placements } = JSON.parse(ran.out)
  expect(new Set(placements.map(({ clients, owner, standby }) => [clients, owner, standby].join())).size).toBe(18)
  for (const { clients, owner, standby, ...figures } of placements) {
    const floorMs = 5 * rtt(clients, owner) + (standby === null ? 0 : rtt(owner, standby))
    expect.soft(figures, [clients, owner, standby].join()).toMatchObject({ roundTrips: 5, commits: 1, floorMs })
    // So the clients were that far, and the commits waited.
    expect.soft(figures.measuredMs).toBeGreaterThan(0.97 * floorMs)
  }
  expect(await readFile(join(out, 'placement.html'), 'utf8')).toContain('With a synchronous standby')
  expect(await readdir(data)).toEqual([])
})
