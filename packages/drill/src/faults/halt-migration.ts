import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isUnderWay, Terminal } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { runApply, runBaseline } from '@meridian/cli/postgres/schema'
import { connect } from '@meridian/postgres'
import { RolloutServiceDefinition } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import type { Cluster } from '../run/cluster.ts'
import { waitUntil } from '../wait-until.ts'
import { hasTable, TABLE } from '../workload/postgres/ledger.ts'
import type { StartedFault } from './fault.ts'
import { labDatabase } from './lab-database.ts'

const NOWHERE = { write: (): void => {} }
const STATEMENT_MS_MAX = 60_000

/**
 * Adds a column to the drill's table, while a long transaction in this region uses it. The other regions come first, so the rollout
 * halts with the column in them. Its end rolls the version back.
 */
export async function haltMigration(
  context: CommandContext,
  cluster: Cluster,
  { keyspace, region }: { readonly keyspace: KeyspaceName; readonly region: RegionId },
  signal: AbortSignal,
): Promise<StartedFault> {
  const { clock, terminal } = context
  const subject = { kind: 'schema', name: keyspace }
  const present = async (until: AbortSignal) => {
    const request = { ...subject, withRegions: false, local: false }
    return (await cluster.ask(until, ({ calls }, call) => calls.of(RolloutServiceDefinition, call).getRollout(request)))
      .rollout
  }
  const before = await present(signal)
  if (before !== undefined && isUnderWay(before))
    throw new MeridianError('REGION_BUSY', `a rollout is ${before.state}: meridian schema status ${keyspace}`)
  const end = async (ending: AbortSignal): Promise<void> => {
    const seen = await present(ending)
    if (seen === undefined || !isUnderWay(seen)) return
    const request = { ...subject, rollout: seen.operation, validateOnly: false, reason: 'the end of a drill' }
    await cluster.ask(ending, ({ calls }, call) => calls.of(RolloutServiceDefinition, call).rollBackRollout(request))
    await waitUntil({ clock, signal: ending, printer: terminal }, 'the rollback', async () => {
      const now = await present(ending)
      return now === undefined || !isUnderWay(now)
    })
  }

  await using stack = new AsyncDisposableStack()
  const reader = await connect(await labDatabase(context, region))
  stack.defer(() => reader.on('error', () => {}).end())
  if (!(await hasTable(reader)))
    throw new MeridianError('CONFIG_INVALID', `halt-migration changes only ${TABLE}, which this lab lacks; use --lab`)
  const folder = await mkdtemp(join(tmpdir(), 'meridian-migration-'))
  stack.defer(() => rm(folder, { recursive: true }))
  await writeFile(join(folder, `${context.now().getTime()}_drill.sql`), `alter table ${TABLE} add column halted text;`)
  const silent = new Terminal({ stdout: NOWHERE, stderr: NOWHERE }, { json: false, quiet: true, color: false })
  const quiet = { ...context, signal, terminal: silent, exitWith: () => {} }
  if ((before?.active?.number ?? 0) === 0)
    await runBaseline(quiet, keyspace, undefined, { statementTimeout: STATEMENT_MS_MAX })
  await reader.query(`begin; select from ${TABLE} limit 1`)
  try {
    const first = cluster.regions.filter((each) => each !== region)
    await runApply(quiet, keyspace, folder, { wait: false, soak: '0', first })
    let note = ''
    await waitUntil({ clock, signal, printer: terminal }, 'the rollout to halt', async () => {
      const seen = await present(signal)
      if (seen === undefined || !isUnderWay(seen))
        throw new MeridianError('UNAVAILABLE', `the migration did not halt: see meridian schema status ${keyspace}`)
      note = seen.note
      return seen.state === 'halted'
    })
    return { hit: [`schema/${keyspace}`], note: '', proof: `the rollout has halted: ${note}`, end }
  } catch (error) {
    await end(AbortSignal.timeout(STATEMENT_MS_MAX))
    throw error
  }
}
