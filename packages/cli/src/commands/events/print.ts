import type { ClusterEvent, Webhook } from '@meridian/protocol'
import { formatMs } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

/** That of `region.global_returned`. */
const TYPE_WIDTH = 22

export const eventLine = ({ timestamp, type, summary }: ClusterEvent): string =>
  printable(`${timestamp}  ${type.padEnd(TYPE_WIDTH)}  ${summary}`)

export function eventLines(events: readonly ClusterEvent[], layout: Layout): string[] {
  if (events.length === 0) return ['no events']
  return tableLines(
    [{ title: 'TIME' }, { title: 'TYPE' }, { title: 'WHAT', wrap: true }],
    events.map(({ timestamp, type, summary }) => [timestamp, type, summary].map(printable)),
    layout,
  )
}

const timeOf = (wallMs: bigint): string | null => (wallMs === 0n ? null : new Date(Number(wallMs)).toISOString())

export function webhookJson(webhook: Webhook) {
  const { name, url, types, state, pending, lateMs, error } = webhook
  return {
    name,
    url,
    types,
    state,
    pending,
    lateMs: Number(lateMs),
    delivered: timeOf(webhook.deliveredWallMs),
    failingSince: timeOf(webhook.failingSinceWallMs),
    error: error === '' ? null : error,
    oldSecretUntil: timeOf(webhook.oldSecretUntilWallMs),
  }
}

export const typesText = ({ types }: Webhook): string => (types.length === 0 ? 'all' : types.join(', '))

export function webhookLines(webhooks: readonly Webhook[], layout: Layout): string[] {
  if (webhooks.length === 0) return ['no webhooks; add one with: meridian webhooks set NAME URL']
  const columns = ['NAME', 'URL', 'TYPES', 'STATE', 'PENDING', 'LAST DELIVERY'].map((title) => ({
    title,
    wrap: title === 'URL' || title === 'TYPES',
  }))
  const rows = webhooks.map((webhook) => {
    const { name, url, state, pending, lateMs, deliveredWallMs } = webhook
    const waiting = pending === 0 ? '0' : `${pending}, for ${formatMs(Number(lateMs))}`
    return [name, url, typesText(webhook), state, waiting, timeOf(deliveredWallMs) ?? 'never'].map(printable)
  })
  const notes = webhooks
    .map(webhookJson)
    .flatMap(({ name, error, failingSince, oldSecretUntil }) => [
      ...(error === null ? [] : [`${name} fails since ${failingSince}: ${error}`]),
      ...(oldSecretUntil === null ? [] : [`${name} is also signed with its old secret until ${oldSecretUntil}`]),
    ])
  return [...tableLines(columns, rows, layout), ...notes.map(printable)]
}
