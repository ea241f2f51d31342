import { join } from 'node:path'
import { REGIONS } from '@meridian/cli'
import { loadWanMatrix } from '@meridian/deploy'
import { usageOf } from '@meridian/tax'
import { MeridianError } from '@meridian/topology'
import { expect, it } from 'vitest'
import { measurePlacements } from './measure.ts'
import { placementLines, placementPage } from './report.ts'

const matrix = (await loadWanMatrix(join(REGIONS, 'wan/aws.yaml'))).first(3)

/** @param isBroken whether a run fails @param isCounted whether it passes a proxy */
function measure(isBroken = (_clients: string) => false, isCounted = true) {
  const flows = []
  let [owner, starts] = ['', 0]
  const lab = {
    envOf: async (region) => ({ region }),
    moveTo: async (region) => void (owner = region),
    synchronize: async () => {},
    traffic: async () => [...flows],
  }
  const workload = async ({ region }, runs) => {
    starts++
    const usage = { ...usageOf(), transactions: runs, roundTrips: 3 * runs, commits: runs }
    if (isCounted) flows.push({ clientRegion: region, owner, usage })
    if (isBroken(region)) throw new MeridianError('INVALID_ARGUMENT', '<b>\u001B[2J broken')
    return 1000
  }
  const lines = Array.fromAsync(measurePlacements({ lab, matrix, workload, runs: 4, progress: () => {} }))
  return { lines, starts: () => starts }
}

it('prices only the round trips and commits of each placement itself', async () => {
  const lines = await measure().lines
  expect(lines).toHaveLength(18)
  const line = lines.find((each) => each.owner === 'us-east' && each.clients === 'ap-southeast' && each.standby)
  expect(line).toMatchObject({ standby: 'eu-west', roundTrips: 3, commits: 1 })
  expect(line.floorMs).toBeCloseTo(3 * matrix.rttMs('us-east', 'ap-southeast') + matrix.rttMs('us-east', 'eu-west'))
})

it('stops after one run of a program that fails, or that goes to another database', async () => {
  for (const [{ lines, starts }, message] of [
    [measure(() => true), 'broken'],
    [measure(undefined, false), 'sent no transaction to the lab'],
  ].map(([run, text]) => [{ ...run, lines: run.lines.catch(String) }, text])) {
    expect(await lines).toContain(message)
    expect(starts()).toBe(1)
  }
})

it('goes on after a later failure, and shows it as text without a figure', async () => {
  const lines = await measure((clients) => clients === 'eu-west').lines
  expect(lines.filter((line) => 'error' in line).map(Object.keys)).toEqual(
    Array(6).fill(['clients', 'owner', 'standby', 'error']),
  )
  const report = { workload: '<script>', runs: 4, topology: 'aws-3', calibrated: false, lines }
  const text = placementLines(report, { width: Infinity, paint: (_, each) => each }).join('\n')
  expect(text).toMatch(/^us-east +async +eu-west +- +- +- +failed/m)
  expect(text).toContain('This machine was busy')
  expect(text).not.toContain('\u001B')
  expect(placementPage(report)).not.toMatch(/<script|<b>\W+2J/)
})
