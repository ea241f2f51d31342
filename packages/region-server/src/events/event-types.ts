import { quoted } from '@meridian/topology'
import { badField } from '../request-fields.ts'

/** What the audit log of the global tier tells. */
const GLOBAL_TYPES = [
  'region.lost',
  'region.failed_over',
  'region.returned',
  'region.removed',
  'takeover.braked',
  'takeover.ended',
  'owner.changed',
  'operation.ended',
  'operation.failed',
  'rollout.halted',
] as const

/** Passes every filter: the events that were lost may have been of any type. */
export const LOST = 'events.lost'

/** A region tells these of itself. */
export const GLOBAL_LOST = 'region.global_lost'
export const GLOBAL_RETURNED = 'region.global_returned'

export const EVENT_TYPES = [
  ...GLOBAL_TYPES,
  GLOBAL_LOST,
  GLOBAL_RETURNED,
  'leader.changed',
  'node.dead',
  'node.stopped',
  'node.returned',
  'database.forced_open',
  'database.forced_ended',
  LOST,
] as const
export type EventType = (typeof EVENT_TYPES)[number]

export const isGlobalType = (type: string): boolean => GLOBAL_TYPES.some((each) => each === type)

/** Says whether a reader wants events of a type. */
export type TypeFilter = (type: string) => boolean

const PATTERNS_MAX = 32

const matches = (pattern: string, type: string): boolean =>
  pattern.endsWith('.*') ? type.startsWith(pattern.slice(0, -1)) : type === pattern

/** @param patterns types, or `region.*`; none: every type */
export const typeFilter =
  (patterns: readonly string[]): TypeFilter =>
  (type) =>
    patterns.length === 0 || type === LOST || patterns.some((pattern) => matches(pattern, type))

/**
 * The patterns of a request, sorted, each once. One that is spelled wrong would select nothing, and nobody would notice.
 *
 * @throws MeridianError INVALID_ARGUMENT
 */
export function checkedTypes(patterns: readonly string[]): string[] {
  if (patterns.length > PATTERNS_MAX) throw badField('types', `name at most ${PATTERNS_MAX}`)
  const unknown = patterns.find((pattern) => !EVENT_TYPES.some((type) => matches(pattern, type)))
  if (unknown !== undefined)
    throw badField(
      'types',
      `${quoted(unknown)} is no type of event; write region.* or one of ${EVENT_TYPES.join(', ')}`,
    )
  return [...new Set(patterns)].toSorted()
}
