import type { MeridianClient } from '@meridian/client'
import { EXIT_CODES } from '@meridian/protocol'
import { counted } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { checkRegionsKnown } from '../../change/dry-run.ts'
import { nothingLine, owedLines } from './print.ts'
import { wholeJson, wholeLines, wholeScript } from './print-whole.ts'
import type { OwnedTransaction } from './print-whole.ts'
import type { CommandContext } from '../../program/program.ts'
import type { Found } from './find-lost.ts'
import type { WholeTransaction } from './whole-transactions.ts'

export interface ListOptions {
  readonly limit: number
  readonly sql: boolean
  readonly owner?: RegionId | undefined
}

export function withOwners(
  { router }: MeridianClient,
  keyspace: KeyspaceName,
  transactions: readonly WholeTransaction[],
): OwnedTransaction[] {
  const { ranges } = router.map.global
  return transactions.map((each) => {
    const owners = each.keys.flatMap(({ start }) => ranges.find(keyspace, start)?.owner ?? [])
    return { ...each, owners: [...new Set(owners)].toSorted() }
  })
}

export function listLost(context: CommandContext, client: MeridianClient, found: Found, options: ListOptions): void {
  const { terminal } = context
  const { keyspace, silent, pending, complete } = found
  const { limit, sql, owner } = options
  if (owner !== undefined) checkRegionsKnown(client.router.map, [owner])
  const all = withOwners(client, keyspace, found.transactions).filter(
    (each) => owner === undefined || each.owners.includes(owner) || each.tenants.includes(null),
  )
  const [shown, more] = [all.slice(0, limit), all.length > limit]
  const lacks = [
    ...owedLines(silent, pending),
    ...(complete
      ? []
      : [
          'the list is not complete; start the databases and agents or nodes that are down, and run this command again',
        ]),
    ...(all.some(({ unlisted }) => unlisted !== undefined) ? ['some lost transactions could not be listed'] : []),
    ...(sql ? scriptLacks(shown, more) : []),
  ]
  const owners = [...new Set(shown.flatMap((each) => (each.sql === '' ? [] : each.owners)))].toSorted()
  const hints =
    sql && owner === undefined && owners.length > 1
      ? [`these tenants are owned by ${owners.join(' and ')} now: make a script for each database with --owner`]
      : []
  terminal.show(
    () => ({ keyspace, transactions: shown.map(wholeJson), more, silent, pending, complete }),
    () => {
      if (sql) return wholeScript(shown, [...lacks, ...hints])
      if (all.length === 0) return [complete ? 'the quarantine has no such transaction' : nothingLine(false)]
      return wholeLines(shown, terminal.layout)
    },
  )
  if (more && !sql) terminal.note(`and ${all.length - limit} more; raise --limit to see them`)
  for (const line of [...lacks, ...hints]) terminal.note(line)
  if (lacks.length > 0) context.exitWith(EXIT_CODES.findings)
}

function scriptLacks(shown: readonly OwnedTransaction[], more: boolean): string[] {
  const listed = shown.filter(({ unlisted }) => unlisted === undefined)
  const divided = listed.filter(({ owners }) => owners.length > 1).length
  return [
    more && 'the script is not complete: raise --limit',
    listed.some(({ sql }) => sql === '') &&
      'the script is not complete: its comments name the transactions that it lacks',
    divided > 0 &&
      `no database takes ${counted(divided, 'transaction')} whose tenants have different owners now: first move them to one region`,
  ].filter((text) => text !== false)
}
