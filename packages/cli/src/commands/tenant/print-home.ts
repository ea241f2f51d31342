import type { GetHomeResponse, PlaceTenantsResponse } from '@meridian/protocol'
import { printable } from '../../print/printable.ts'
import { listText, ownerText, standbyText } from './print.ts'

/** Null stands for unknown. */
export const homeJson = ({ standbys, tables, ...rest }: GetHomeResponse) => ({
  ...rest,
  standbys: standbys.map((each) => ({ ...each, lagMs: each.lagMs ?? null })),
  tables: tables ?? null,
})

export function homeLines(home: GetHomeResponse): string[] {
  const { standbys, tables, withoutCopy, problems } = home
  const { nullable = [] } = tables ?? {}
  return [
    `home     ${ownerText(home)}`,
    ...(standbys.length === 0 ? ['none'] : standbys.map(standbyText)).map((text) => `standby  ${text}`),
    ...(withoutCopy.length === 0 ? [] : [`no copy  ${listText(withoutCopy)}`]),
    `tables   ${tables === undefined ? 'unknown' : listText(tables.global)}`,
    ...(nullable.length === 0 ? [] : [`rows     without a tenant in ${listText(nullable)}`]),
    `range    ${home.rangeId}`,
    ...problems.map((text) => printable(`problem: ${text}`)),
  ]
}

export function homeChangeLines({ changes }: Pick<PlaceTenantsResponse, 'changes'>): string[] {
  const change = (before: readonly string[], after: readonly string[]): string =>
    [...new Set([listText(before), listText(after)])].join(' -> ')
  return changes.flatMap(({ from, to }) =>
    from && to
      ? [`home      ${change([from.owner], [to.owner])}`, `standbys  ${change(from.standbys, to.standbys)}`]
      : [],
  )
}
