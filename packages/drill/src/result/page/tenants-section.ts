import { OUTCOME_TITLES, outageSummary, outcomeRows } from '@meridian/cli'
import { markup, table } from '@meridian/tax/page'
import type { Markup } from '@meridian/tax/page'
import type { DrillResult } from '../drill-result.ts'
import { movedRows, movesSummary, worstTenants } from '../real-tenants.ts'
import { countText, sentence } from '../words.ts'
import { figures, longSection, note, words } from './parts.ts'

const TENANTS_SHOWN = 200

/** The first line begins with the name of a keyspace, which must keep its case. */
const paragraph = ([first, ...rest]: readonly string[]): string =>
  [`keyspace ${first}`, ...rest].map(sentence).join(' ')

const restNote = ({ length }: readonly unknown[]): Markup | null =>
  length > TENANTS_SHOWN ? note(`${countText(length - TENANTS_SHOWN)} more are in report.json.`) : null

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
      return [
        markup`<p>${paragraph(outageSummary(report))}</p>`,
        table(columns, outcomeRows(worstTenants(report, TENANTS_SHOWN))),
        restNote(tenants),
        more ? note(`It hit more tenants than these: meridian outage show ${region} --term ${term}`) : null,
      ]
    }),
    note(
      "The tenants of the drill's own workload are among them. A pause counts from the region's last sign of life. Clients that still reached its database paused less.",
    ),
  )
}

/** Null if no range on PostgreSQL moved by plan. */
export function movesSection({ moves }: DrillResult): Markup | null {
  if (moves.length === 0) return null
  return longSection(
    'Tenants in planned moves',
    moves.map((moved) => [
      markup`<p>${paragraph(movesSummary(moved))}</p>`,
      table([words('Tenant'), figures('Frozen')], movedRows(moved, TENANTS_SHOWN)),
      restNote(moved.tenants),
    ]),
    note(
      'The longest freeze of its range, at most. Clients also wait until the new owner opens. Such a move loses nothing.',
    ),
  )
}
