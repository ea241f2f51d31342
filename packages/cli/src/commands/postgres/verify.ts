import { shardsText, verify } from '@meridian/postgres'
import type { Verified } from '@meridian/postgres'
import { EXIT_CODES } from '@meridian/protocol'
import { counted } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { withDatabases } from './databases.ts'
import type { DatabaseOptions } from './databases.ts'

export interface VerifyOptions extends DatabaseOptions {
  readonly limit: number
}

const WORDS = {
  changed: 'differs',
  missing: 'is missing',
  extra: 'is extra',
  unsettled: 'is locked and was not compared',
}

export async function runVerify(
  context: CommandContext,
  named: readonly string[],
  options: VerifyOptions,
): Promise<void> {
  const { terminal } = context
  using _ = terminal.logProgress()
  terminal.progress('connecting to the databases')
  const verified = await withDatabases(context, named, options, (databases) =>
    verify(databases, {
      lagMsMax: context.options.timeoutMs,
      differentMax: options.limit,
      onProgress: (text) => terminal.progress(`checking ${text}`),
    }),
  )
  const { comparisons, unchecked, duplicates, orphans, cascades, unlisted } = verified
  const ok =
    comparisons.some(({ shard }) => shard !== undefined) &&
    unchecked.length === 0 &&
    [duplicates, orphans, cascades, unlisted].every(({ length }) => length === 0) &&
    comparisons.every(({ different, hasMore }) => different.length === 0 && !hasMore)
  terminal.show(
    () => ({ ok, ...verified }),
    () => verifiedLines(verified).map(printable),
  )
  if (!ok) context.exitWith(EXIT_CODES.findings)
}

/** For the sharded or the shared tables of two databases. */
function pairLines(all: Verified['comparisons']): string[] {
  const shards = [...new Set(all.flatMap(({ shard }) => shard ?? []))]
  const tables = Map.groupBy(all, ({ table }) => table)
  const rows = [...tables].flatMap(([table, parts]) => [
    ...parts.flatMap(({ shard, different }) =>
      different.map(({ kind, key, columns }) => {
        const what = `${WORDS[kind]}${columns.length > 0 ? ` in ${columns.join(', ')}` : ''}`
        return `  ${table} ${key} ${what}${shards.length > 1 ? ` (shard ${shard})` : ''}`
      }),
    ),
    ...(parts.some(({ hasMore }) => hasMore) ? [`  ${table} has more such rows; see --limit`] : []),
  ])
  const pair = `${shards.length === 0 ? 'shared tables' : shardsText(shards)}, ${all[0]?.standby} against ${all[0]?.owner}`
  const verdict = rows.length > 0 ? 'NOT equal' : all.some(({ isPartial }) => isPartial) ? 'NOT complete' : 'equal'
  const count = all.reduce((sum, part) => sum + part.rows, 0)
  return [`${pair}: ${verdict}, ${counted(count, 'row')} in ${counted(tables.size, 'table')}`, ...rows]
}

function verifiedLines(verified: Verified): string[] {
  const { comparisons, withoutStandby, unchecked, duplicates, orphans, cascades, unlisted } = verified
  const pairs = Map.groupBy(comparisons, ({ shard, owner, standby }) =>
    JSON.stringify([shard === undefined, owner, standby]),
  )
  return [
    ...[...pairs.values()].flatMap(pairLines),
    ...duplicates.map(
      ({ database, table, constraint, keys }) =>
        `${database}: the rows ${keys.join(' and ')} of ${table} break ${constraint}. Change or delete one, at its owner`,
    ),
    ...orphans.map(
      ({ database, table, key, parent, constraint, isGlobal }) =>
        `${database}: the row ${key} of ${table} refers to a row of ${parent} that is gone (${constraint}). ` +
        `Insert the missing row ${isGlobal ? 'at the owner of its tenant' : 'in the home region'}, or delete the referencing row. ` +
        'After a takeover, `meridian quarantine list` may have it',
    ),
    ...cascades.map(
      ({ database, table, parent, constraint, reason }) =>
        `${database}: rows of ${table} still refer to a deleted row of ${parent} (${constraint}); ${reason}`,
    ),
    ...unlisted.map(
      ({ database, table }) =>
        `${database}: the table ${table} is of no kind, so its rows stay behind in a move. ` +
        'List it in the tables file, as `local` if it needs no copy, and run `meridian postgres install`',
    ),
    ...(withoutStandby.length > 0
      ? [`${shardsText(withoutStandby)} ${withoutStandby.length > 1 ? 'have' : 'has'} no standby among these databases`]
      : []),
    ...unchecked.map((text) => `not checked: ${text}`),
    ...(comparisons.some(({ shard }) => shard !== undefined) ? [] : ['No shard was compared.']),
  ]
}
