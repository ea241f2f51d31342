import { withDatabase } from '@meridian/postgres'
import type { Verified } from '@meridian/postgres'
import { MeridianError } from '@meridian/topology'
import type { Act } from '../demo-context.ts'
import { askCommand, showCommand } from '../user-commands.ts'
import { untilDone } from '@meridian/drill/wait-until'
import { databaseIn, IRELAND, rangeOf, tenantOf } from './tenants.ts'

export const verifyAct: Act = {
  name: 'verify',
  shows: 'One row of a standby is changed by hand. Then every row is compared at its owner and its standbys.',
  play: async (context) => {
    const { world, keyspace, recorder, printer } = context
    const { country, places } = tenantOf(context, IRELAND)
    const place = places.reduce((a, b) => (b.population > a.population ? b : a))
    const [standby] = rangeOf(context, country).standbys
    if (standby === undefined) throw new MeridianError('NO_ROUTE', `${IRELAND.name} has no standby`)
    await withDatabase(databaseIn(context, standby, 'postgres'), async (db) => {
      await db.query('set session_replication_role = replica')
      await db.query(`update public.places set name = 'Atlantis' where country = $1 and id = $2`, [country, place.id])
    })
    printer.text(
      `A superuser in ${standby} switches the triggers off, and renames ${place.name} (${place.id}) to Atlantis.`,
    )
    await showCommand(context, `postgres verify ${keyspace}`, /: equal,/)

    // The verdict needs the JSON. With their URLs, the command reaches the databases without the delays of the links.
    const urls = world.regions.flatMap(({ database }) => database?.url ?? [])
    const { comparisons } = await untilDone(context, 'a complete comparison', async () => {
      const result = await askCommand<Verified>(context, `postgres verify ${urls.join(' ')}`)
      const unchecked = [...result.unchecked, ...result.withoutStandby.map((shard) => `shard ${shard} has no standby`)]
      if (unchecked.length > 0) throw new Error(unchecked.join('; '))
      return result
    })
    const figures = {
      changed: `${country} ${place.id}`,
      rows: comparisons.reduce((sum, { rows }) => sum + rows, 0),
      different: comparisons.flatMap(({ different }) => different.map(({ key }) => rowOf(key))),
    }
    recorder.record({ kind: 'txn.verified', ...figures })
    return figures
  },
}

function rowOf(key: string): string {
  const { country, id } = JSON.parse(key) as { country: string; id: string | number }
  return `${country} ${id}`
}
