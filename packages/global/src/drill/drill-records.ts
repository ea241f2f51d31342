import type { LastDrill } from '@meridian/protocol'
import { flag, integer, operationId, optional, RecordCodec, text, UnreadableRecords } from '@meridian/topology'
import type { OperationId, RegionId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'

/** Also the prefix of the results. */
export const DRILLS_KEY = '/drills'
export const LAST_DRILL_PREFIX = `${DRILLS_KEY}/`
export const lastDrillKey = (region: RegionId): string => LAST_DRILL_PREFIX + region

export interface DrillsRecord {
  readonly allowed: boolean
  /** Each drill writes its id here when it begins, so two cannot begin at once. */
  readonly latest?: OperationId
}

/** The last drill of a region. It outlives the job. */
export interface DrillResult {
  readonly operation: OperationId
  readonly name: string
  readonly verdict: string
  /** Why it ended early; for people. */
  readonly why?: string
  readonly endedWallMs: number
  /** The measured RTO. */
  readonly recoveryMs?: number
  /** When the last drill ended that lost or evacuated the region, and passed. It may be an earlier one. */
  readonly rehearsedWallMs?: number
}

export const drillsCodec = new RecordCodec<DrillsRecord>('drills', {
  allowed: flag,
  latest: optional(text(operationId)),
})

export const resultCodec = new RecordCodec<DrillResult>('drill result', {
  operation: text(operationId),
  name: text(),
  verdict: text(),
  why: optional(text()),
  endedWallMs: integer(),
  recoveryMs: optional(integer()),
  rehearsedWallMs: optional(integer()),
})

type View = Pick<GlobalView, 'record'>

const stored = <R extends object>(view: View, key: string, codec: RecordCodec<R>): R | undefined =>
  new UnreadableRecords().read(key, view.record(key)?.value, (bytes) => codec.decode(bytes))

/** Drills are off unless a record that can be read allows them. */
export const drillsOf = (view: View): DrillsRecord => stored(view, DRILLS_KEY, drillsCodec) ?? { allowed: false }

export const lastDrillOf = (view: View, region: RegionId): DrillResult | undefined =>
  stored(view, lastDrillKey(region), resultCodec)

const timeText = (wallMs: number): string => new Date(wallMs).toISOString()

export function toWireResult({ endedWallMs, rehearsedWallMs, ...result }: DrillResult): LastDrill {
  const { operation, name, verdict, recoveryMs } = result
  const rehearsed = rehearsedWallMs === undefined ? undefined : timeText(rehearsedWallMs)
  return { operation, name, verdict, recoveryMs, ended: timeText(endedWallMs), rehearsed }
}
