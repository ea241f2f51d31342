import type { HistoryEvent, WorkloadEvent } from '@meridian/history'

/** A write or a transaction of any workload. */
export interface TimedWrite {
  /** The region of its client. */
  readonly client: string
  /** The first owner of its range. */
  readonly range: string
  readonly status: 'ok' | 'failed' | 'unknown'
  /** When it was sent, and when its outcome was known; ns. */
  readonly t0: number
  readonly t: number
}

/** Undefined for other events. */
export function timedWrite(event: HistoryEvent, { ranges, clients }: WorkloadEvent): TimedWrite | undefined {
  if (event.kind !== 'write' && event.kind !== 'txn') return undefined
  const range = ranges.find(({ prefix }) =>
    event.kind === 'txn' ? event.tenant === prefix : event.key.startsWith(prefix),
  )?.owner
  const client = clients.find(({ name }) => name === event.client)?.region
  const { status, t0, t } = event
  return range === undefined || client === undefined ? undefined : { client, range, status, t0, t }
}
