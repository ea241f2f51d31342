import type { MeridianClient } from '@meridian/client'
import { readInstallation, recopy, rejoin, shardsOfTenant, shardsText, standbyCopies, value } from '@meridian/postgres'
import type { Database, StandbyCopy } from '@meridian/postgres'
import { formatTenant, isMeridianError, MeridianError } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import { connectAnywhere } from '../../connection/connection.ts'
import { confirm } from '../../input/confirm.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { repeatErasures } from '../tenant/repeat-erasures.ts'
import { parseTenantPath, tenantIn } from '../tenant/tenant-path.ts'
import { withDatabases } from './databases.ts'
import type { DatabaseOptions } from './databases.ts'
import { rejoinAll } from './rejoin-all.ts'
import { erasureLines } from './rejoin-plan.ts'
import { DRY_RUN } from './setup.ts'

interface RepairOptions extends DatabaseOptions {
  readonly yes?: boolean
  readonly dryRun?: boolean
}

export interface RejoinOptions extends RepairOptions {
  readonly acceptLoss?: boolean
  readonly all?: boolean
  readonly wait: number
}

export interface RecopyOptions extends RepairOptions {
  readonly shard?: ShardId
  /** As `shop/42`. */
  readonly tenant?: string
  readonly all?: boolean
}

const LOSS = 'The ranges of this database will open without the writes that were committed after the backup.'
const UNCHECKED = 'Tenants that were erased after the backup may be back. Run this again when the cluster answers.'

export function runRejoin(context: CommandContext, named: readonly string[], options: RejoinOptions): Promise<void> {
  const { acceptLoss = false, dryRun = false, yes = false } = options
  return withDatabases(context, named, options, async (databases) => {
    for (const [name, db] of databases) {
      if (await value<boolean>(db, 'select pg_is_in_recovery()'))
        throw new MeridianError('UNAVAILABLE', `${name} is still in recovery. Wait until recovery ends, or promote it`)
      await readInstallation(db)
    }
    if (options.all) return rejoinAll(context, databases, options)
    await using stack = new AsyncDisposableStack()
    const erase = async (client: MeridianClient | undefined, isDryRun: boolean) => {
      const installed = await Promise.all(
        databases.values().map(async (db) => ({ db, ...(await readInstallation(db)) })),
      )
      const found = await Promise.all(
        [...Map.groupBy(installed, ({ keyspace }) => keyspace)].map(([keyspace, some]) =>
          repeatErasures(
            client,
            keyspace,
            some.map(({ db }) => db),
            isDryRun ? { dryRun: true, warn: (text) => context.terminal.note(text) } : {},
          ),
        ),
      )
      return { client, erasures: found.flat() }
    }
    // A database must be able to rejoin while the cluster is down, as before `force-open`.
    const { client, erasures } = await connectAnywhere(context, { need: 'nothing' })
      .then((connection) => erase(stack.use(connection).client, true))
      .catch((error: unknown) => {
        context.signal.throwIfAborted()
        if (!isMeridianError(error)) throw error
        context.terminal.note(`cannot ask the cluster for erased tenants: ${error.message}`)
        return erase(undefined, true)
      })
    if (!dryRun) {
      const losses = [...(acceptLoss ? [LOSS] : []), ...erasureLines(erasures)]
      if (losses.length > 0) await confirm(context, yes, losses.join(' '), 'rejoin')
      await erase(client, false)
      for (const db of databases.values()) await rejoin(db, acceptLoss)
    }
    const ranges = acceptLoss
      ? 'Ranges that it owns open with its rows. Standbys with later rows keep them: see `meridian quarantine list`.'
      : 'If it was restored, its ranges stay closed until you transfer them or accept the loss: see `meridian status`.'
    context.terminal.show(
      () => ({ dryRun, acceptLoss, databases: [...databases.keys()], erasures, erasuresChecked: client !== undefined }),
      () => [
        ...databases
          .keys()
          .map((name) => printable(`${name} may register, even if its region has seen a later state of it.`)),
        ranges,
        ...erasureLines(erasures),
        ...(client === undefined ? [UNCHECKED] : []),
        ...(dryRun ? [DRY_RUN] : []),
      ],
    )
  })
}

export async function runRecopy(
  context: CommandContext,
  named: readonly string[],
  options: RecopyOptions,
): Promise<void> {
  const { shard, all = false, dryRun = false, yes = false } = options
  const path = options.tenant === undefined ? undefined : parseTenantPath(options.tenant)
  const tenant = path && { keyspace: path.keyspace, name: tenantIn(path) }
  const ways = [shard !== undefined, tenant !== undefined, all].filter(Boolean).length
  if (ways > 1) throw new MeridianError('INVALID_ARGUMENT', 'give only one of --tenant, --all and --shard')
  const isWhole = ways === 1
  const what = tenant ? ` of ${tenant.keyspace}/${formatTenant(tenant.name)}` : shard ? ` of shard ${shard}` : ''
  await withDatabases(context, named, options, async (databases) => {
    const chosen: { readonly database: string; readonly db: Database; readonly copy: StandbyCopy }[] = []
    for (const [database, db] of databases) {
      const copies = await standbyCopies(db)
      const wanted = tenant ? await shardsOfTenant(db, tenant.keyspace, tenant.name) : [shard]
      for (const copy of copies)
        if (isWhole ? all || wanted.includes(copy.shard) : copy.differs) chosen.push({ database, db, copy })
    }
    if (chosen.length === 0) {
      throw new MeridianError(
        'INVALID_ARGUMENT',
        isWhole
          ? `none of these databases has a standby copy${what}. See: meridian replication list`
          : 'no copy in these databases is known to differ. If `status` or `postgres verify` names one, add its --tenant, or --all',
      )
    }
    const neighbours = tenant ? ', with any other tenants in it' : ''
    if (!dryRun) {
      const question = `Rows that only these copies have are deleted${tenant ? ', also of other tenants in their shard' : ''}.`
      await confirm(context, yes, question, 'recopy')
      for (const { db, copy } of chosen) await recopy(db, copy, isWhole)
    }
    const copies = chosen.map(({ database, copy }) => ({ database, shard: copy.shard }))
    context.terminal.show(
      () => ({ dryRun, copies }),
      () => [
        ...[...Map.groupBy(copies, ({ database }) => database)].map(([database, own]) => {
          const shards = shardsText(own.map((each) => each.shard))
          return printable(
            `${database} is to copy ${isWhole ? '' : 'the faulty parts of '}${shards} again${neighbours}.`,
          )
        }),
        dryRun ? DRY_RUN : 'A copy cannot take over until `meridian replication list` shows it in sync.',
      ],
    )
  })
}
