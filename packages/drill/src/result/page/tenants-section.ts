import { OUTCOME_TITLES, outageSummary, outcomeRows } from '@meridian/cli'
import { markup, table } from '@meridian/tax/page'
import type { Markup } from '@meridian/tax/page'
import type { DrillResult } from '../drill-result.ts'
import { worstTenants } from '../real-tenants.ts'
import { countText, sentence } from '../words.ts'
import { figures, longSection, note, words } from './parts.ts'

const TENANTS_SHOWN = 200

/** Null if no outage hit PostgreSQL. */
export function tenantsSection({ outages }: DrillResult): Markup | null {
  if (outages === null) return longSection('Tenants', markup`<p>Not known: the servers did not tell.</p>`)
  if (outages.length === 0) return null
  const columns = OUTCOME_TITLES.map((title) =>
    (title === 'pause' || title === 'lost' ? figures : words)(title.charAt(0).toUpperCase() + title.slice(1)),
  )
  return longSection(
    'Tenants',
    outages.map((report) => {
      const { tenants, more, region, term } = report
      const rest = tenants.length - TENANTS_SHOWN
      return [
        markup`<p>${outageSummary(report).map(sentence).join(' ')}</p>`,
        table(columns, outcomeRows(worstTenants(report, TENANTS_SHOWN))),
        rest > 0 ? note(`${countText(rest)} more are in report.json.`) : null,
        more ? note(`It hit more tenants than these: meridian outage show ${region} --term ${term}`) : null,
      ]
    }),
    note(
      "The tenants of the drill's own workload are among them. A pause is that of the takeover, without the move back.",
    ),
  )
}
