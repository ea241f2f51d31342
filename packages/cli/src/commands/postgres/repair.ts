import { readInstallation, recopy, rejoin, standbyCopies, value } from '@meridian/postgres'
import type { Database, StandbyCopy } from '@meridian/postgres'
import { MeridianError } from '@meridian/topology'
import type { ShardId } from '@meridian/topology'
import { confirm } from '../../confirm.ts'
import { printable } from '../../printable.ts'
import type { CommandContext } from '../../program.ts'
import { withDatabases } from './databases.ts'
import type { DatabaseOptions } from './databases.ts'
import { DRY_RUN } from './setup.ts'

interface RepairOptions extends DatabaseOptions {
  readonly yes?: boolean
  readonly dryRun?: boolean
}

export interface RejoinOptions extends RepairOptions {
  readonly acceptLoss?: boolean
}

export interface RecopyOptions extends RepairOptions {
  readonly shard?: ShardId
}

export function runRejoin(context: CommandContext, named: readonly string[], options: RejoinOptions): Promise<void> {
  const { acceptLoss = false, dryRun = false, yes = false } = options
  return withDatabases(context, named, options, async (databases) => {
    for (const [name, db] of databases) {
      if (await value<boolean>(db, 'select pg_is_in_recovery()'))
        throw new MeridianError('UNAVAILABLE', `${name} is still in recovery. Wait for its end, or promote it`)
      await readInstallation(db)
    }
    if (!dryRun) {
      if (acceptLoss) await confirm(context, yes, 'Its ranges go on without the writes after the backup.', 'rejoin')
      for (const db of databases.values()) await rejoin(db, acceptLoss)
    }
    const ranges = acceptLoss
      ? 'Ranges that it owns open with its rows. Standbys with later rows keep them: see `meridian quarantine list`.'
      : 'Ranges that it owns stay closed if a standby has later rows: see `meridian status`.'
    context.terminal.show(
      () => ({ dryRun, acceptLoss, databases: [...databases.keys()] }),
      () => [
        ...databases
          .keys()
          .map((name) => printable(`${name} may register, even if its region has seen a later state of it.`)),
        ranges,
        ...(dryRun ? [DRY_RUN] : []),
      ],
    )
  })
}

export function runRecopy(context: CommandContext, named: readonly string[], options: RecopyOptions): Promise<void> {
  const { shard, dryRun = false, yes = false } = options
  return withDatabases(context, named, options, async (databases) => {
    const chosen: { readonly database: string; readonly db: Database; readonly copy: StandbyCopy }[] = []
    for (const [database, db] of databases) {
      for (const copy of await standbyCopies(db))
        if (shard === undefined ? copy.differs : copy.shard === shard) chosen.push({ database, db, copy })
    }
    if (chosen.length === 0) {
      throw new MeridianError(
        'INVALID_ARGUMENT',
        shard === undefined
          ? 'no copy in these databases is known to differ. If `status` or `postgres verify` names one, add its --shard'
          : `none of these databases has a standby copy of shard ${shard}. See: meridian replication list`,
      )
    }
    if (!dryRun) {
      await confirm(context, yes, 'Rows that only these copies have are deleted.', 'recopy')
      for (const { db, copy } of chosen) await recopy(db, copy, shard !== undefined)
    }
    const copies = chosen.map(({ database, copy }) => ({ database, shard: copy.shard }))
    context.terminal.show(
      () => ({ dryRun, copies }),
      () => [
        ...copies.map((each) =>
          printable(
            `${each.database} is to copy ${shard === undefined ? 'the faulty parts of ' : ''}shard ${each.shard} again.`,
          ),
        ),
        dryRun ? DRY_RUN : 'A copy cannot take over until `meridian replication list` shows it in sync.',
      ],
    )
  })
}
