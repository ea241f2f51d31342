import type { MeridianClient } from '@meridian/client'
import { EXIT_CODES, TakeoverRecordServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { counted, isMeridianError } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { confirm } from '../../input/confirm.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { owedLines } from './print.ts'
import { namesText, wholeJson, wholeLines } from './print-whole.ts'
import type { CommandContext } from '../../program/program.ts'
import { addressOf } from './view.ts'
import { isOnlyOf } from './choice.ts'
import type { Found } from './find-lost.ts'
import { withOwners } from './list-lost.ts'
import type { WholeTransaction } from './whole-transactions.ts'

export interface DropOptions {
  readonly yes?: boolean
  readonly dryRun?: boolean
  /** Drops only the entries `unlisted`, and no listed transaction. */
  readonly unlisted?: boolean
}

export const LAST_COPY = 'The quarantine may have the last copy of these writes.'

/** Drops exactly the transactions that were read, each whole. One that a database lists meanwhile stays. */
export async function dropLost(
  context: CommandContext,
  client: MeridianClient,
  found: Found,
  { yes = false, dryRun = false, unlisted: onlyUnlisted = false }: DropOptions,
): Promise<void> {
  const { terminal, options, signal } = context
  const { keyspace, choice, silent, pending, complete } = found
  const chosen = found.transactions.filter(({ unlisted }) => !onlyUnlisted || unlisted !== undefined)
  const { own = [], shared = [] } = Object.groupBy(withOwners(client, keyspace, chosen), (each) =>
    isOnlyOf(each, choice) ? 'own' : 'shared',
  )
  const keptRows = own.some(({ unlisted }) => unlisted !== undefined)
    ? ', with any old rows that were kept for them'
    : ''
  if (!dryRun && own.length > 0)
    await confirm(context, yes, `${amount(own)} of ${keyspace} will be deleted${keptRows}. ${LAST_COPY}`, keyspace)
  const failed = new Map<NodeId, string>()
  for (const [node, some] of dryRun
    ? []
    : Map.groupBy(
        own.flatMap(({ keepers }) => keepers),
        (each) => each.node,
      )) {
    const [{ region }] = some as [(typeof some)[number]]
    const agent = clientOf(TakeoverRecordServiceDefinition, client.calls.pool.channel(addressOf(client, region, node)))
    try {
      const indexes = some.flatMap((each) => each.indexes)
      await agent.dropLost({ keyspace, indexes }, { timeoutMs: options.timeoutMs, signal })
    } catch (error) {
      signal.throwIfAborted()
      if (!isMeridianError(error)) throw error
      failed.set(node, error.message)
    }
  }
  const isKept = ({ keepers }: WholeTransaction): boolean => keepers.some(({ node }) => failed.has(node))
  const dropped = own.filter((each) => !isKept(each))
  const closedBy = (some: readonly WholeTransaction[]): Set<string | null> =>
    new Set(some.flatMap(({ closes }) => closes?.tenants ?? []))
  const opened = [...closedBy(dropped).difference(closedBy([...shared, ...own.filter(isKept)]))]
  terminal.show(
    () => ({
      keyspace,
      dryRun,
      transactions: dropped.map(wholeJson),
      shared: shared.map(wholeJson),
      failed: [...failed].map(([node, error]) => ({ node, error })),
      silent,
      pending,
      complete,
    }),
    () => [
      ...(dryRun && own.length > 0 ? wholeLines(own, terminal.layout) : []),
      `${amount(dropped)} ${dryRun ? 'would be deleted' : 'deleted'}${keptRows}`,
      ...(opened.length > 0 ? [`closed tenants that ${dryRun ? 'would open' : 'open'}: ${namesText(opened)}`] : []),
    ],
  )
  const left = [
    ...[...failed].map(([node, error]) => `${node} has not confirmed the deletion: ${error}`),
    ...owedLines(silent, pending),
    ...(complete && failed.size === 0
      ? []
      : ['transactions may be left there; start the databases and agents or nodes that are down, and list them again']),
  ]
  if (shared.length > 0)
    left.push(
      `kept: ${amount(shared)} that may also have rows of other tenants, or global rows. Name all their tenants, the outage or the keyspace`,
    )
  if (dryRun) terminal.note(DRY_RUN_NOTE)
  for (const line of left) terminal.note(line)
  if (left.length > 0) context.exitWith(EXIT_CODES.findings)
}

function amount(all: readonly WholeTransaction[]): string {
  const unlisted = all.filter((each) => each.unlisted !== undefined).length
  const regions = [...new Set(all.flatMap(({ keepers }) => keepers.map(({ region }) => region)))].join(', ')
  const notes = unlisted === 0 ? '' : ` and ${counted(unlisted, 'entry', 'entries')} "unlisted"`
  return `${counted(all.length - unlisted, 'transaction')}${notes}${regions && ` in ${regions}`}`
}
