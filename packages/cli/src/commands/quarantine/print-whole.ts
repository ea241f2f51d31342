import { firstOf, formatTenant } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import type { WholeTransaction } from './whole-transactions.ts'
import { blockOf, changesText, timeOf, transactionJson } from './print-lost.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

const TENANTS_SHOWN = 8

export interface OwnedTransaction extends WholeTransaction {
  /** The regions that own its tenants now. Only the database of an owner takes their rows. */
  readonly owners: readonly RegionId[]
}

export function wholeJson(lost: OwnedTransaction) {
  const { region, node, tenants, owners, unlisted = null, closes } = lost
  return {
    ...transactionJson(lost),
    region,
    node,
    tenants,
    owners,
    unlisted,
    ...(closes && { closes: closes.tenants }),
  }
}

const tenantsText = ({ tenants, closes }: WholeTransaction): string =>
  namesText(tenants) + (closes ? `; closes ${namesText(closes.tenants)}` : '')

export function namesText(tenants: WholeTransaction['tenants']): string {
  const names = tenants.map((each) => (each === null ? '(not known)' : formatTenant(each) || '(global rows)'))
  return firstOf(names, TENANTS_SHOWN)
}

export const wholeLines = (transactions: readonly WholeTransaction[], layout: Layout): string[] =>
  tableLines(
    ['committed', 'in', 'transaction', 'tenants', 'changes'].map((title, at) => ({ title, wrap: at > 1 })),
    transactions.map((each) => [
      timeOf(each) ?? 'not known',
      each.region,
      printable(each.id),
      tenantsText(each),
      each.unlisted === undefined ? changesText(each) : { text: printable(each.unlisted), tone: 'bad' },
    ]),
    layout,
  )

/** @param warnings stand at the top, because a file outlasts what the terminal showed */
export const wholeScript = (transactions: readonly OwnedTransaction[], warnings: readonly string[]): string[] => [
  ...warnings.map((text) => `-- ${printable(text)}`),
  ...transactions.flatMap((each) =>
    each.unlisted === undefined
      ? blockOf([each], ` in ${each.region}; tenants: ${tenantsText(each)}; owned by ${each.owners.join(' and ')}`)
      : [`-- ${each.region}: ${printable(each.unlisted)}`, ...savedRowsHint(each), ''],
  ),
]

/** Rows that a standby has saved belong to no known transaction, so a script has no statements for them. */
const savedRowsHint = ({ tenants }: WholeTransaction): string[] =>
  tenants.some((tenant) => tenant !== null) ? ['-- These rows are not in this script: see them with --json.'] : []
