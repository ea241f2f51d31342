// Prints the forecast of `meridian postgres inspect`: which statements in pg_stat_statements Meridian would refuse, or forward
// (run in another region, which has a copy of all tenants). A move gives a tenant another owner region. A restriction limits
// the regions that may store a tenant, so some databases lack its rows. The home is the region that writes global rows.
//
// A statement's `need` is what it requires of the placement of tenants, and `why` is the reason in words. The need
// `rows-of-one-owner` means that it may write rows of any tenant, which must all have the same owner. The route `probed` means
// that the proxy can ask all owners for the statement's rows. `review` has the updates that assign the tenant column.
import type { Forecast, RankedStatement } from '@meridian/postgres/forecast'
import { counted } from '@meridian/topology'
import { printable } from '../../print/printable.ts'

/** How many statements of each section are shown, so that all sections fit a screen. */
const SHOWN_MAX = 3
const INDENT = 10

/** Shortens a statement in the middle, because its end has the WHERE clause. */
function fitted(text: string, width: number): string {
  if (text.length <= width) return text
  const head = Math.floor(width / 3)
  return `${text.slice(0, head)} ... ${text.slice(head + 5 - width)}`.toWellFormed()
}

/** @param width of the screen; undefined shows all statements, whole */
export function forecastLines(forecast: Forecast, width: number | undefined): string[] {
  // `unknown` says what the forecast could not see. `calls` counts the executions on tenant tables since the date `since`.
  const { unknown, calls, since, refusedAfterMove, refusedAfterRestriction, review } = forecast
  const gaps = unknown.map((text) => `It is unknown which statements would break: ${text}.`)
  const { refusedAwayFromHome, forwardedAfterRestriction: forwarded } = forecast
  if (calls + refusedAfterMove.length + refusedAwayFromHome.length === 0) return gaps.map(printable)
  // A keyed statement finds its tenant by a key, such as an id, and needs only that tenant's rows in the database where it runs
  // (`row-in-copy`). The others need the rows of all tenants.
  const isKeyed = ({ need }: RankedStatement): boolean => need === 'row-in-copy'
  const needsAll = (statement: RankedStatement): boolean => !isKeyed(statement)
  const sections = [
    ['Refused after the first move', refusedAfterMove],
    ['Refused after a restriction, and waiting while a region is down', refusedAfterRestriction.filter(needsAll)],
    ['Refused for a restricted tenant, outside its regions', refusedAfterRestriction.filter(isKeyed)],
    ['Refused outside the home, also in sessions with a tenant', refusedAwayFromHome],
    ['Forwarded after a restriction, and waiting while a region is down', forwarded.filter(needsAll)],
    ['Forwarded for a restricted tenant, outside its regions', forwarded.filter(isKeyed)],
    ['REVIEW: refused if the new tenant has another owner', review],
  ] as const
  const fit = (text: string): string => (width === undefined ? text : fitted(text, Math.max(width - INDENT, 40)))
  const lines = sections.flatMap(([title, statements]) => {
    // An empty section says "none seen", except for these two, which are left out.
    if (statements.length === 0)
      return statements === review || statements === refusedAwayFromHome ? [] : [`${title}: none seen`]
    const shown = width === undefined ? statements : statements.slice(0, SHOWN_MAX)
    const more = statements.length - shown.length
    return [
      `${title}: ${counted(statements.length, 'statement')}${more > 0 ? ` (${more} more with --all)` : ''}`,
      ...shown.flatMap((each) => {
        // Some statements fail only if their rows belong to two regions, so that condition is printed before the reason.
        const when =
          statements === refusedAfterMove && each.need === 'rows-of-one-owner'
            ? 'if its rows have two owners: '
            : each.route === 'probed'
              ? 'needs no complete copy if its rows have one owner: '
              : ''
        const why = statements === review ? [] : [' '.repeat(INDENT) + fit(`${when}it ${each.why}`)]
        return [`${String(each.calls).padStart(INDENT - 2)}  ${fit(each.text)}`, ...why]
      }),
    ]
  })
  return [
    `Of ${counted(calls, 'call')} on tenant tables since ${since?.slice(0, 10)}, if their sessions name no tenant:`,
    ...lines,
    ...(forecast.indexes.length > 0 ? ['With these indexes, a region finds its own rows without asking others:'] : []),
    ...forecast.indexes.map((sql) => `  ${sql}`),
    ...(forwarded.length > 0
      ? [
          'Forwarding crosses the WAN. It needs an owner with a copy of all tenants, and a transaction that has not written.',
        ]
      : []),
    'Not seen here: transactions that write two tenants, or a tenant and a global or local table.',
    'After a restriction, a migration that reads rows of tenants needs schema run --rows.',
    ...gaps,
  ].map(printable)
}
