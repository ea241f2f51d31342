import { meridianProgram } from '@meridian/server'
import { openPostgresKeyspace } from '@meridian/lab'
import { formatCount, formatMs } from '../../report/figures.ts'
import type { Act } from '../demo-context.ts'
import { showAnswer } from '../user-commands.ts'
import { standbysCopied } from './tenants.ts'

export const adoptAct: Act = {
  name: 'adopt',
  shows:
    "One database has the places of GeoNames, and each country is a tenant. Meridian adopts it, and a second region becomes its standby by PostgreSQL's logical replication.",
  play: async (context) => {
    const { world, keyspace, plan, printer, clock, signal } = context
    const places = plan.reduce((sum, each) => sum + each.places.length, 0)
    printer.text(`${world.regions[0]?.id} has ${formatCount(places)} places in ${plan.length} countries.`)
    const begunMs = clock.nowMs()
    const command = { ...meridianProgram({ env: {} }).context(), signal }
    await openPostgresKeyspace(command, world, { tables: { keyspace } })
    await standbysCopied(context)
    const copyMs = clock.nowMs() - begunMs
    await showAnswer(context, `tenant list ${keyspace} --sort size --limit 5 --quiet`)
    printer.text(`The standby has all rows after ${formatMs(copyMs)}.`)
    return { places, countries: plan.length, ranges: 1, copyMs }
  },
}
