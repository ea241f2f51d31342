// `meridian postgres rejoin --all` puts a keyspace (the tenants of a database, such as `shop`) back into service after its
// databases in all regions were restored from backups. The backups can differ in age, so each range of tenants continues from
// the database with its newest copy. The cluster's schema version is set back to that of the backups, and tenants that were
// erased since are erased again. Then the agents, which each manage one database, open the ranges for writes.
import type { MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import { RestoredDatabases } from '@meridian/postgres'
import type { Database } from '@meridian/postgres'
import { BackupServiceDefinition, EXIT_CODES } from '@meridian/protocol'
import { counted, formatPlace, MeridianError } from '@meridian/topology'
import { persistently } from '../../change/following.ts'
import { callOptions } from '../../change/range-results.ts'
import { connect } from '../../connection/connection.ts'
import { confirm } from '../../input/confirm.ts'
import type { CommandContext } from '../../program/program.ts'
import { rolloutCalls } from '../rollout/options.ts'
import { repeatErasures } from '../tenant/repeat-erasures.ts'
import { erasureLines, planRejoin, rejoinPlanLines } from './rejoin-plan.ts'
import type { RejoinPlan } from './rejoin-plan.ts'
import { DRY_RUN } from './setup.ts'

const POLL_EVERY_MS = 250

/**
 * Runs `postgres rejoin --all`. Every step can be repeated, and the agents begin only after the last one.
 *
 * @param wait how long to wait for the ranges to open, ms
 */
export async function rejoinAll(
  context: CommandContext,
  databases: ReadonlyMap<string, Database>,
  { dryRun = false, yes = false, wait }: { readonly dryRun?: boolean; readonly yes?: boolean; readonly wait: number },
): Promise<void> {
  const { terminal, clock, signal } = context
  const restored = await RestoredDatabases.read(databases)
  // The map is the cluster's routing information: each range, with its owner region.
  await using connection = await connect(context, { need: 'map' })
  const { client } = connection
  const plan = await planRejoin(context, client, restored)
  // For the report: `parts` says which region's backup has the newest rows of each interval of tenants, and `logins` lists the
  // roles that can log in to the restored databases.
  const { keyspace, ranges, parts, schemaVersion, logins } = plan
  // True if an earlier, interrupted run has got past `keepNewest` below. Only the release and the wait are left then.
  const { hasChosenCopies } = restored
  // Sets the cluster's schema version back to the one with the digest (hash) that the backups record. `persistently` retries.
  const restoreSchema = (validateOnly: boolean): Promise<unknown> =>
    persistently(context, () =>
      client.calls
        .of(BackupServiceDefinition, callOptions(context))
        .restoreSchema({ keyspace, digest: restored.schema.digest, validateOnly }),
    )
  // Check before the confirmation that the cluster would accept that version. This changes nothing.
  if (!hasChosenCopies) await restoreSchema(true)
  const erasures = hasChosenCopies
    ? []
    : await repeatErasures(client, keyspace, [...databases.values()], {
        dryRun: true,
        warn: (text) => terminal.note(text),
      })
  const report = { keyspace, dryRun, isRepeated: hasChosenCopies, parts, schemaVersion, logins, erasures }
  const lines = hasChosenCopies
    ? ['An earlier run has chosen the newest copies.']
    : [...rejoinPlanLines(plan, terminal.layout), ...erasureLines(erasures)]
  if (dryRun) {
    return terminal.show(
      () => report,
      () => [...lines, DRY_RUN],
    )
  }
  for (const line of lines) terminal.note(line)
  let endedTransactions = 0
  if (!hasChosenCopies) {
    await confirm(context, yes, `${keyspace} will continue with these rows. All other copies are replaced.`, keyspace)
    // The lock keeps the agents away from the databases until `release`.
    await restored.lock()
    await restoreSchema(false)
    await awaitSchema(context, client, plan)
    // A transaction that writes both a tenant and another region's global rows commits in two phases, so the backups can contain
    // prepared transactions. Each is committed or rolled back, as the tenant's database has recorded.
    endedTransactions = await restored.endPreparedTransactions()
    // Choose one copy of each range, and remove the replication that the backups contain. No row is deleted yet.
    await restored.keepNewest()
    await repeatErasures(client, keyspace, [...databases.values()], {})
  }
  await restored.release()
  const closed = await pollUntil(
    () => restored.closedAmong(ranges),
    ({ length }) => length === 0,
    {
      clock,
      signal,
      everyMs: POLL_EVERY_MS,
      limitMs: wait,
      onWait: ({ length }) => terminal.progress(`waiting for the agents to open ${counted(length, 'range')}`),
    },
  )
  terminal.show(
    () => ({ ...report, endedTransactions, closed: closed.map(formatPlace) }),
    () => [
      closed.length === 0
        ? `All ranges of ${keyspace} take writes. When the standbys are in sync, run: meridian postgres verify ${keyspace}`
        : `Still closed: ${closed.length} of ${counted(ranges.length, 'range')}. The agents go on; see: meridian replication list`,
    ],
  )
  if (closed.length > 0) context.exitWith(EXIT_CODES.findings)
}

/** Waits until each region knows the restored schema version. A region that does not would order its agent to migrate again. */
function awaitSchema(context: CommandContext, client: MeridianClient, plan: RejoinPlan): Promise<void> {
  return persistently(context, async () => {
    // A rollout distributes a schema version. `withRegions` makes the server ask every region about it, and `local: false` makes
    // it read the global tier instead of its own copy. A region that does not answer has an `error`.
    const request = { kind: 'schema', name: plan.keyspace, withRegions: true, local: false }
    const { regions } = await rolloutCalls(context, client).getRollout(request)
    const silent = regions.find(({ region, error }) => error !== '' && plan.regions.some((each) => each === region))
    if (silent !== undefined)
      throw new MeridianError(
        'UNAVAILABLE',
        `${silent.region} has not confirmed the schema version: ${silent.error}. Run this again when it answers`,
      )
  })
}
