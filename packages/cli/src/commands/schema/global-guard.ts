import type { MeridianClient } from '@meridian/client'
import { formatTable } from '@meridian/postgres'
import type { ChosenKinds, Decision } from '@meridian/postgres/migrations'
import { ResidencyServiceDefinition } from '@meridian/protocol'
import { allowedRegions, MeridianError, shellWord } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { callOptions } from '../../change/range-results.ts'
import type { CommandContext } from '../../program/program.ts'

/**
 * While a tenant is restricted, a migration may make a table global only if a person has allowed it, or names it now. This
 * reads the allowances before the migration, which pauses writes.
 */
export async function globalTablesGuard(
  context: CommandContext,
  { calls, control }: MeridianClient,
  keyspace: KeyspaceName,
  { global = [], directory = [], tables = [] }: ChosenKinds,
): Promise<(made: readonly Decision[]) => Promise<void>> {
  const { ranges } = await control.list(keyspace, false, callOptions(context))
  const everywhere = ranges[0] && allowedRegions(ranges[0])
  const rules = ranges.flatMap((range) => (range.residency === undefined ? [] : [range.residency]))
  if (rules.every((rule) => everywhere?.every((region) => rule.includes(region)))) return () => Promise.resolve()
  const residency = () => calls.of(ResidencyServiceDefinition, callOptions(context))
  const { exposures } = await residency().listExposures({ keyspace })
  const allowed = new Set(exposures.flatMap(({ name, allowedWallMs }) => (allowedWallMs === undefined ? [] : name)))
  // These are global only until a later transaction adds their columns or keys.
  for (const table of [...directory, ...tables]) allowed.add(formatTable(table))
  const named = new Set(global.map(formatTable))
  return async (made) => {
    const names = made.map(formatTable).filter((name) => !allowed.has(name))
    const guessed = names.filter((name) => !named.has(name))
    if (guessed.length > 0)
      throw new MeridianError(
        'RESIDENCY_VIOLATION',
        `${guessed.join(', ')} would be stored in every region, although tenants are restricted. Give each a tenant column or ` +
          `a foreign key to a tenant's row, or allow that first: meridian residency allow ${keyspace} ${guessed.map(shellWord).join(' ')}`,
      )
    if (names.length > 0) await residency().allowExposures({ keyspace, names, withdraw: false })
  }
}
