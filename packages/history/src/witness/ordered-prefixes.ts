import {
  GLOBAL_PUBLISHED_PREFIXES,
  INCARNATION_KEY,
  JOURNAL_PREFIX,
  NEXT_RANGE_ID_KEY,
  REGION_PUBLISHED_PREFIXES,
  STAMP_KEY,
} from '@meridian/topology'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { ELECTION_PREFIX, REGION_LEASE_PREFIX } from './commit-decoder.ts'

/** Prefix of `operationKey`, which topology does not export. */
const OPERATION_PREFIX = '/op/'
const GLOBAL_PREFIXES = [
  ...GLOBAL_PUBLISHED_PREFIXES,
  OPERATION_PREFIX,
  STAMP_KEY,
  INCARNATION_KEY,
  NEXT_RANGE_ID_KEY,
  ELECTION_PREFIX,
  REGION_LEASE_PREFIX,
  JOURNAL_PREFIX,
] as const
const REGION_PREFIXES = [...REGION_PUBLISHED_PREFIXES, STAMP_KEY, INCARNATION_KEY, ELECTION_PREFIX] as const

/** Prefixes of all records whose order matters in a tier, and of the records on which they depend. */
export function prefixesOf(tier: string): readonly string[] {
  return tier === GLOBAL_TIER ? GLOBAL_PREFIXES : REGION_PREFIXES
}
