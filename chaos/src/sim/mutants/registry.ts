import { MeridianError } from '@meridian/topology'
import { LEASE_MUTANTS } from './lease-mutants.ts'
import { MAP_MUTANTS } from './map-mutants.ts'
import { MERGE_MUTANTS } from './merge-mutants.ts'
import { MOVE_MUTANTS } from './move-mutants.ts'
import type { Mutant } from './mutant.ts'
import { REGION_MUTANTS } from './region-mutants.ts'
import { REPLICA_MUTANTS } from './replica-mutants.ts'
import { RESIDENCY_MUTANTS } from './residency-mutants.ts'
import { ROLLOUT_MUTANTS } from './rollout-mutants.ts'
import { SHARD_MUTANTS } from './shard-mutants.ts'
import { TIER_MUTANTS } from './tier-mutants.ts'
import { UPKEEP_MUTANTS } from './upkeep-mutants.ts'

/** All bugs that the checkers must notice in the simulation. */
export const MUTANTS: readonly Mutant[] = [
  ...LEASE_MUTANTS,
  ...REGION_MUTANTS,
  ...REPLICA_MUTANTS,
  ...MOVE_MUTANTS,
  ...TIER_MUTANTS,
  ...SHARD_MUTANTS,
  ...UPKEEP_MUTANTS,
  ...MERGE_MUTANTS,
  ...MAP_MUTANTS,
  ...RESIDENCY_MUTANTS,
  ...ROLLOUT_MUTANTS,
]

/** @throws MeridianError INVALID_ARGUMENT */
export function mutantNamed(name: string): Mutant {
  const found = MUTANTS.find((mutant) => mutant.name === name)
  if (found === undefined) throw new MeridianError('INVALID_ARGUMENT', `unknown mutant ${name}`)
  return found
}
