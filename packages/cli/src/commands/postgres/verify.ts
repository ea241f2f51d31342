import { verify } from '@meridian/postgres'
import type { Verified } from '@meridian/postgres'
import { EXIT_CODES } from '@meridian/protocol'
import { counted } from '@meridian/topology'
import { printable } from '../../printable.ts'
import type { CommandContext } from '../../program.ts'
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
  const verified = await withDatabases(context, named, options, (databases) =>
    verify(databases, {
      lagMsMax: context.options.timeoutMs,
      differentMax: options.limit,
      onProgress: (text) => terminal.progress(text),
    }),
  )
  const { comparisons, unchecked, duplicates } = verified
  const ok =
    comparisons.some(({ shard }) => shard !== undefined) &&
    unchecked.length === 0 &&
    duplicates.length === 0 &&
    comparisons.every(({ different }) => different.length === 0)
  terminal.show(
    () => ({ ok, ...verified }),
    () => verifiedLines(verified).map(printable),
  )
  if (!ok) context.exitWith(EXIT_CODES.findings)
}

function verifiedLines({ comparisons, withoutStandby, unchecked, duplicates }: Verified): string[] {
  const pairs = Map.groupBy(
    comparisons,
    ({ shard, owner, standby }) =>
      `${shard === undefined ? 'shared tables' : `shard ${shard}`}, ${standby} against ${owner}`,
  )
  return [
    ...[...pairs].flatMap(([pair, tables]) => {
      const rows = tables.flatMap(({ table, different, hasMore }) => [
        ...different.map(
          ({ kind, key, columns }) =>
            `  ${table} ${key} ${WORDS[kind]}${columns.length > 0 ? ` in ${columns.join(', ')}` : ''}`,
        ),
        ...(hasMore ? [`  ${table} has more such rows; see --limit`] : []),
      ])
      const count = tables.reduce((sum, table) => sum + table.rows, 0)
      return [
        `${pair}: ${rows.length === 0 ? 'equal' : 'NOT equal'}, ${counted(count, 'row')} in ${counted(tables.length, 'table')}`,
        ...rows,
      ]
    }),
    ...duplicates.map(
      ({ database, table, constraint, keys }) =>
        `${database}: the rows ${keys.join(' and ')} of ${table} break ${constraint}. Change or delete one, at its owner`,
    ),
    ...withoutStandby.map((shard) => `shard ${shard} has no standby among these databases`),
    ...unchecked.map((text) => `not checked: ${text}`),
    ...(comparisons.some(({ shard }) => shard !== undefined) ? [] : ['No shard was compared.']),
  ]
}
