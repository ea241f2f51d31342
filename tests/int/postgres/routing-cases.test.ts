// Runs the cases of `routing-cases/`, whose README describes them. It writes down what the proxy, `inspect` and the dry run
// have done with each case, and compares that text with the file.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MOVE_ABORTED } from '../../support/command-error.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { FORECASTERS, formatCaseFile, readCaseFiles } from '../../support/routing-cases/case-file.ts'
import type { RoutingCase, Verdict } from '../../support/routing-cases/case-file.ts'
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

/** Changes the placement, and waits until the proxy has noticed that. */
async function enter({ command, outage, sign: [sql, outcome] }: Placement): Promise<void> {
  const { regions } = cluster
  cluster.setOutage(outage)
  if (command !== undefined) {
    await forecasts.dryRun(command)
    await regions.until(command, () => regions.command(`${command} --force`), MOVE_ABORTED)
    await regions.settled(0)
  }
  const session = { user: 'app', tenant: undefined, proxy: 'us' } as const
  await regions.until('the proxy has noticed the placement', async () => {
    const [observation] = await cluster.run({ session, steps: [{ sql, outcome: undefined }] })
    return outcome.test(outcomeOf(observation))
  })
}

/**
 * Whether a statement has met another placement than that of its file. On a busy machine a copy can lag without an outage, and
 * the short time limits of an outage can end the proxy's own queries. A proxy also forgets an outage that no statement meets.
 */
function isOutOfPlacement({ route, error }: Observation, { outage }: Placement): boolean {
  if (outage === undefined) return route === 'late-local-copy'
  return error !== undefined && error.reason === undefined && ['57P03', '08006'].includes(error.code)
}

/** Runs a case, and returns it with the outcomes that it has had. */
async function observed(given: RoutingCase, placement: Placement): Promise<RoutingCase> {
  const rehearsal = forecasts.rehearsalOf(given)
  const observations = await cluster.regions.until(`the placement holds during: ${given.title}`, async () => {
    const found = await cluster.run(given)
    return !found.some((each) => isOutOfPlacement(each, placement)) && found
  })
  const steps = observations.map((observation, at) => {
    const { sql, outcome } = given.steps[at]
    const differs = observation.error === undefined && observation.result !== rehearsal.observations[at].result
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

describe.each(Object.entries(PLACEMENTS))('%s', (name, placement) => {
  beforeAll(() => enter(placement), SETUP_MS)

  it.each(files.filter((file) => file.placement === name))('$name', async ({ path, paragraphs }) => {
    const actual = await Array.fromAsync(paragraphs, (each) =>
      typeof each === 'string' ? each : observed(each, placement),
    )
    await expect(formatCaseFile(actual)).toMatchFileSnapshot(path)
  })
})
