import type { StoredEvent } from './event-records.ts'

/** A place in the one order of all events. */
export interface Position {
  /** `REVISION-NUMBER-TIME`. The time tells events apart after the global tier was recovered from an older copy. */
  readonly id: string
  /** Of the global tier, when the event was published. */
  readonly revision: bigint
  /** Orders the events of one commit. */
  readonly number: number
}

/** Before the first event. */
export const BEGINNING: Position = { id: '0', revision: 0n, number: 0 }

export const positionOf = (revision: bigint, { number, wallMs }: StoredEvent): Position => ({
  id: `${revision}-${number}-${wallMs.toString(36)}`,
  revision,
  number,
})

/** Undefined if `id` is no id of an event. */
export function parsePosition(id: string): Position | undefined {
  if (id === BEGINNING.id) return BEGINNING
  const [, revision, number] = /^(\d{1,19})-(\d{1,16})-[0-9a-z]{1,11}$/.exec(id) ?? []
  return revision === undefined ? undefined : { id, revision: BigInt(revision), number: Number(number) }
}

export const compare = (a: Position, b: Position): number => Number(a.revision - b.revision) || a.number - b.number
export const isAfter = (a: Position, b: Position): boolean => compare(a, b) > 0
