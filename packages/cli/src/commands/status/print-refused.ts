import { refusedStatementText } from '@meridian/protocol'
import type { RefusedStatement } from '@meridian/protocol'
import { counted } from '@meridian/topology'

const SHOWN_MAX = 5

/** A refused statement, with the region of the proxies that have reported it. */
export type RefusedInRegion = RefusedStatement & { readonly region: string }

export function refusedTexts(refused: readonly RefusedInRegion[]): string[] {
  const more = refused.length - SHOWN_MAX
  return [
    ...refused.slice(0, SHOWN_MAX).map((each) => refusedStatementText(each, each.region)),
    ...(more > 0 ? [`and ${counted(more, 'rarer statement')}, which --json lists`] : []),
  ]
}
