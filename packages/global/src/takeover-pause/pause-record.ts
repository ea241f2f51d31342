import type { TakeoverPause } from '@meridian/protocol'
import { integer, operationId, optional, RecordCodec, text, UnreadableRecords } from '@meridian/topology'
import type { OperationId, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'

/**
 * Automatic takeovers are paused exactly while this record exists, and each of their transactions compares that it does not.
 * No clock has a part in that: time only makes the deletion of the record due.
 */
export const PAUSE_KEY = '/takeover-pause'

export const PAUSE_MS_MIN = 1000
export const PAUSE_MS_MAX = 86_400_000

/** The guard of a transaction that must not commit during a pause. */
export const NOT_PAUSED = { kind: 'mod-revision', key: PAUSE_KEY, equals: 0n as Revision } as const

export interface PauseRecord {
  readonly reason: string
  /** Absent in a cluster without identities. */
  readonly by?: string
  readonly operation?: OperationId
  /** RFC 3339, so that the audit log shows a time. Empty if the record cannot be read. */
  readonly until: string
  /** From its commit to `until`, ms. */
  readonly lengthMs: number
}

export const pauseCodec = new RecordCodec<PauseRecord>('takeover pause', {
  reason: text(),
  by: optional(text()),
  operation: optional(text(operationId)),
  until: text((time) => {
    if (Number.isNaN(Date.parse(time))) throw new Error('is no time')
    return time
  }),
  lengthMs: integer(),
})

const UNREADABLE: PauseRecord = { reason: 'this version cannot read the record', until: '', lengthMs: PAUSE_MS_MAX }

/** The pause as this server has applied it. One that cannot be read holds too, for the longest time. */
export function pauseOf(view: Pick<GlobalView, 'record'>): PauseRecord | undefined {
  const value = view.record(PAUSE_KEY)?.value
  if (value === undefined) return undefined
  return new UnreadableRecords().read(PAUSE_KEY, value, (bytes) => pauseCodec.decode(bytes)) ?? UNREADABLE
}

/** Time left by this wall clock, ms. Never more than the whole length, also if the clock is behind. */
export function remainingMs({ until, lengthMs }: PauseRecord, wallMs: number): number {
  return until === '' ? lengthMs : Math.min(lengthMs, Math.max(0, Math.ceil(Date.parse(until) - wallMs)))
}

/** For people. It stays the same while the pause lasts, because each new text is a commit to the journal. */
export function pauseText({ reason, by, until }: PauseRecord): string {
  const [end, who] = [until === '' ? '' : ` until ${until}`, by === undefined ? '' : ` by ${by}`]
  return `automatic takeovers are paused${end}${who} (${reason}); to end that: meridian takeovers resume`
}

export function toWirePause(pause: PauseRecord, wallMs: number): TakeoverPause {
  const { reason, by = '', until, lengthMs } = pause
  const since = until === '' ? '' : new Date(Date.parse(until) - lengthMs).toISOString()
  return { reason, by, since, until, remainingMs: remainingMs(pause, wallMs) }
}
