// Runs the cases of `routing-cases/`, whose README describes them. It writes down what the proxy, `inspect` and the dry run
// have done with each case, and compares that text with the file.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { FORECASTERS, formatCaseFile, readCaseFiles } from '../../support/routing-cases/case-file.ts'
import type { Region, RoutingCase, Verdict } from '../../support/routing-cases/case-file.ts'
import { CaseCluster } from '../../support/routing-cases/cluster.ts'
import type { Observation } from '../../support/routing-cases/cluster.ts'
import { Forecasts } from '../../support/routing-cases/forecasts.ts'
import { PLACEMENTS } from '../../support/routing-cases/placements.ts'
import type { Placement } from '../../support/routing-cases/placements.ts'

const SETUP_MS = 400_000
const files = readCaseFiles()
const settings = { shared_preload_libraries: 'pg_stat_statements', max_prepared_transactions: '10' }
const servers = sharedServers(2, { settings })
const stack = new AsyncDisposableStack()
let cluster: CaseCluster
let forecasts: Forecasts

beforeAll(async () => {
  cluster = await CaseCluster.start(stack, servers)
  forecasts = new Forecasts(cluster)
  for (const each of files.flatMap(({ cases }) => cases)) await forecasts.rehearse(each)
  await forecasts.report()
}, SETUP_MS)
afterAll(() => stack.disposeAsync())

function outcomeOf({ region = 'nowhere', route, error }: Observation): string {
  if (error === undefined) return route === undefined ? region : `${region}: ${route}`
  return error.reason === undefined ? `error ${error.code}: ${error.message}` : `refused: ${error.reason}`
}

function verdictOf(observations: readonly Observation[]): Verdict {
  const codes = observations.flatMap(({ error }) => (error?.reason === undefined ? [] : error.code))
  if (codes.length > 0) return codes.every((code) => code === '57P03' || code === '40001') ? 'waits' : 'refused'
  return observations.some(({ route }) => route === 'needs-complete-copy') ? 'forwarded' : 'runs'
}

/** Waits until the proxy of `us` has noticed the placement. */
async function awaitSign({ sign: [sql, outcome] }: Placement): Promise<void> {
  const isNoticed = async (): Promise<boolean> => outcome.test(outcomeOf(await cluster.ask('us', sql)))
  await cluster.regions.until('the proxy has noticed the placement', isNoticed)
}

async function enter(placement: Placement): Promise<void> {
  const [{ regions }, { command, outage }] = [cluster, placement]
  cluster.setOutage(outage)
  if (command !== undefined) {
    await forecasts.dryRun(command)
    await regions.until(command, () => regions.command(`${command} --force`), MOVE_ABORTED)
    await regions.settled(0)
  }
  await awaitSign(placement)
}

/** Waits for those parts of a placement that can lapse between two cases. */
async function awaitPlacement(placement: Placement, proxy: Region): Promise<void> {
  // A proxy stops watching a database that no statement needs, and then has to notice its outage again.
  if (placement.outage === 'region') await awaitSign(placement)
  // A copy can lag on a busy machine. A read of all tenants returns when it is current.
  else if (placement.outage === undefined && placement.complete.includes(proxy))
    expect(await cluster.ask(proxy, 'SELECT count(*) FROM accounts')).toMatchObject({ error: undefined })
}

/** Runs a case, and returns it with the outcomes that it has had. */
async function observed(given: RoutingCase, placement: Placement): Promise<RoutingCase> {
  const rehearsal = forecasts.rehearsalOf(given)
  await awaitPlacement(placement, given.session.proxy)
  const observations = await cluster.run(given)
  const steps = observations.map((observation, at) => {
    const { sql, outcome } = given.steps[at]
    const rehearsed = rehearsal.observations[at]
    if (observation.error === undefined && rehearsed.error !== undefined)
      return { sql, outcome: `${outcomeOf(observation)}, but with one owner ${outcomeOf(rehearsed)}` }
    const differs = observation.error === undefined && observation.result !== rehearsed.result
    if (differs) return { sql, outcome: `${outcomeOf(observation)}, with another result: ${observation.result}` }
    return { sql, outcome: (outcome ?? observation.error) === undefined ? undefined : outcomeOf(observation) }
  })
  const needs = rehearsal.recorded.map(({ need, route }) => (route === undefined ? need : `${need} (${route})`))

  // Nothing is forecast for the present, and a dry run says nothing about outages.
  const verdict = verdictOf(observations)
  const hasMoved = placement.ownerOf57 !== 'us'
  const predicted = {
    inspect: hasMoved ? forecasts.ofInspect(given, placement) : verdict,
    'dry run': hasMoved && placement.outage === undefined ? forecasts.ofDryRuns(given) : verdict,
  }
  // Both say that a statement may be forwarded, if that depends on its values.
  const disagreeing = FORECASTERS.filter(
    (name) => predicted[name] !== verdict && !(predicted[name] === 'forwarded' && verdict === 'runs'),
  )
  const disagreements = Object.fromEntries(
    disagreeing.map((name) => [name, { verdict: predicted[name], cause: given.disagreements[name]?.cause ?? '?' }]),
  )
  return { ...given, steps, needs: [...new Set(needs)], disagreements }
}

const needsNewerPostgres = ({ title }: RoutingCase): boolean =>
  servers[0].programs.major < Number(/^# From PostgreSQL (\d+) on/.exec(title)?.[1] ?? 0)

describe.each(Object.entries(PLACEMENTS))('%s', (name, placement) => {
  beforeAll(() => enter(placement), SETUP_MS)

  it.each(files.filter((file) => file.placement === name))('$name', async ({ path, paragraphs }) => {
    const actual = await Array.fromAsync(paragraphs, (each) =>
      typeof each === 'string' || needsNewerPostgres(each) ? each : observed(each, placement),
    )
    await expect(formatCaseFile(actual)).toMatchFileSnapshot(path)
  })
})
