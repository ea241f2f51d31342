import { countStreams } from '@meridian/postgres'
import type { Checked, Database } from '@meridian/postgres'
import { firstOf, MeridianError } from '@meridian/topology'

/**
 * Stops the upgrade of a keyspace that has never had claims, if they would send hashes to other regions. That can break a
 * residency rule, so a person decides. Any other keyspace gets them unasked, like a new one.
 */
export async function demandClaimsChoice(databases: readonly Database[], checked: readonly Checked[]): Promise<void> {
  const unclaimed = checked.flatMap(({ claims }) => claims?.unclaimed ?? [])
  const names = new Set(unclaimed.filter(({ areClaimsOff }) => areClaimsOff).map(({ index }) => index))
  if (names.size === 0 || (await Promise.all(databases.map(countStreams))).every((count) => count === 0)) return
  throw new MeridianError(
    'CONFIG_INVALID',
    `two regions can accept the same value in ${firstOf([...names], 10)}. Nothing was changed. Repeat the command with --claims on, ` +
      'which stores a hash of each value in every region. If a hash must not leave its region, use --claims off, and then ' +
      'run meridian postgres claims with --on and --exempt',
  )
}
