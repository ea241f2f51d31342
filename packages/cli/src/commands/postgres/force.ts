import { userInfo } from 'node:os'
import { forceClose, forceOpen, shardsText } from '@meridian/postgres'
import type { Database, ForcedOpen } from '@meridian/postgres'
import { counted, formatKey, isMeridianError, MeridianError } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { withDatabases } from './databases.ts'
import { DRY_RUN } from './setup.ts'

export interface ForceOptions {
  readonly for?: number
  readonly dryRun?: boolean
}

/** No statement takes long. The client gives up a moment after the server should have. */
const LIMITS = { statementTimeout: 10_000 }

const WHY_CLOSED = {
  frozen: 'frozen for a transfer',
  'not-owned': 'this database does not own it',
  taken: 'another database has taken it over',
} as const

/** The name of a node pool would not say which database is meant. */
function withUrls<T>(
  context: CommandContext,
  urls: readonly string[],
  work: (name: string, db: Database, others: Map<string, Database>) => Promise<T>,
): Promise<T> {
  if (!urls.every((url) => url.includes('://') || url.includes('=')))
    throw new MeridianError('INVALID_ARGUMENT', 'name the database by its URL: postgres://USER@HOST:PORT/DATABASE')
  return withDatabases(context, urls, LIMITS, ([first, ...others]) => {
    if (first === undefined) throw new Error('assertion: no database is named')
    return work(...first, new Map(others))
  })
}

export async function runForceOpen(
  context: CommandContext,
  urls: readonly string[],
  options: ForceOptions,
): Promise<void> {
  const { for: forMs, dryRun = false } = options
  const { reason } = context.options
  if (forMs === undefined || reason.trim() === '')
    throw new MeridianError(
      'INVALID_ARGUMENT',
      'force-open needs --for and --reason, such as: --for 1h --reason "etcd is down"',
    )
  const order = { forMs, reason, account: accountName(), dryRun }
  const [database, done] = await withUrls(
    context,
    urls,
    async (name, db, others) => [name, await forceOpen(db, { ...order, others })] as const,
  ).catch((error: unknown) => {
    if (urls.length === 1 || !isMeridianError(error, 'UNAVAILABLE')) throw error
    const advice = 'If that is not the first database, make sure that it has not taken over, and leave its URL out'
    throw new MeridianError('UNAVAILABLE', `${error.message}. ${advice}`, { cause: error })
  })
  const until = new Date(done.untilMs).toISOString()
  context.terminal.show(
    () => ({
      dryRun,
      database,
      keyspace: done.keyspace,
      until,
      reason,
      shards: done.shards.map(({ shard, start, end, hindrance }) => ({
        shard,
        start: formatKey(start),
        end: formatKey(end),
        state: hindrance ?? 'open',
      })),
      checkedDatabases: urls.length - 1,
      endedSessions: done.endedSessions ?? null,
      foreignStandbys: done.foreignStandbys ?? null,
      walRoomBytes: done.walRoomBytes ?? null,
    }),
    () => {
      const count = done.shards.filter(({ hindrance }) => hindrance === undefined).length
      return [
        `${database} ${dryRun ? 'would be' : 'is'} forced open until ${until}: ${count} of ${counted(done.shards.length, 'shard')}.`,
        ...remarks(done, dryRun),
        ...(urls.length === 1
          ? ['No other database was checked. If one has taken over, these writes end in the quarantine.']
          : []),
        dryRun
          ? DRY_RUN
          : 'It ends by itself when the agent has a lease again. To end it sooner: meridian postgres force-close URL',
      ].map((line) => printable(line))
    },
  )
}

function remarks({ shards, endedSessions, foreignStandbys, walRoomBytes }: ForcedOpen, dryRun: boolean): string[] {
  const closed = Object.entries(WHY_CLOSED).flatMap(([kind, why]) => {
    const some = shards.flatMap(({ shard, hindrance }) => (hindrance === kind ? [shard] : []))
    return some.length === 0 ? [] : [`Left closed: ${shardsText(some)} (${why}).`]
  })
  return [
    ...closed,
    endedSessions !== undefined &&
      `Commits ${dryRun ? 'would ' : ''}no longer wait for the synchronous standby. Sessions that may have waited ${dryRun ? 'would be' : 'were'} ended: ${endedSessions}.`,
    foreignStandbys !== undefined &&
      `Commits still wait for ${foreignStandbys}: Meridian has not set that in synchronous_standby_names.`,
    walRoomBytes !== undefined &&
      `After ${Math.max(0, Math.floor(walRoomBytes / 2 ** 20))} MiB more of WAL, lost transactions can no longer be listed. To gain room, raise max_slot_wal_keep_size.`,
  ].filter((line) => line !== false)
}

/** A container may run as a user without a name. */
function accountName(): string {
  try {
    return userInfo().username
  } catch {
    return `uid ${process.getuid?.()}`
  }
}

export function runForceClose(context: CommandContext, url: string, { dryRun = false }: ForceOptions): Promise<void> {
  return withUrls(context, [url], async (database, db) => {
    const order = await forceClose(db, dryRun)
    const ended = order && {
      since: new Date(order.sinceMs).toISOString(),
      until: new Date(order.untilMs).toISOString(),
      reason: order.reason,
      who: order.who,
    }
    const done = dryRun ? 'would no longer be forced open' : 'is no longer forced open'
    context.terminal.show(
      () => ({ dryRun, database, ended: ended ?? null }),
      () => [
        printable(
          ended
            ? `${database} ${done}. It writes only under a lease of its agent.`
            : `Nothing to do: ${database} is not forced open.`,
        ),
        ...(dryRun ? [DRY_RUN] : []),
      ],
    )
  })
}
