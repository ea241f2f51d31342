import { GLOBAL_TIER } from '@meridian/history'
import { allowedRegions, decodeRange, encodeRange, RANGE_PREFIX, regionId } from '@meridian/topology'
import { PROFILES } from '../cluster/plan.ts'
import { REGIONS } from '../net/geography.ts'
import type { Mutant } from './mutant.ts'
import { withValues } from './txn-bends.ts'

/** Mutants of residency. */
export const RESIDENCY_MUTANTS: readonly Mutant[] = [
  {
    name: 'residency-not-compared',
    breaks: 'a range gets a standby that its rule forbids',
    killedBy: ['residency'],
    seeds: 5,
    profile: PROFILES.residency,
    bends: () => ({
      txn: (_, tier, txn) =>
        tier !== GLOBAL_TIER
          ? txn
          : withValues(txn, RANGE_PREFIX, (__, value) => {
              const range = decodeRange(value)
              const regions = REGIONS.slice(0, PROFILES.residency.regions).map(regionId)
              const forbidden = regions.filter((region) => allowedRegions(range)?.includes(region) === false)
              return encodeRange({ ...range, standbys: [...new Set([...range.standbys, ...forbidden])] })
            }),
    }),
    faults: () => [],
  },
  {
    name: 'log-of-neighbour-copied',
    breaks: 'a new standby of one part of a cut gets the writes to the other part too',
    killedBy: ['residency'],
    seeds: 20,
    firstSeed: 3,
    profile: {
      ...PROFILES.residency,
      cutShare: 0.7,
      mergeShare: 0,
      transferShare: 0,
      faultyMs: 14_000,
      healedMs: 1000,
    },
    bends: () => ({ rules: { sendsForeignWrites: true } }),
    faults: () => [],
  },
]
