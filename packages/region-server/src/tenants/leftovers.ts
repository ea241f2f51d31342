import { allowedRegions, formatTenant, mayHold } from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor } from '@meridian/topology'
import { spanOf } from '../residency/find-copies.ts'
import { askRegions, PAGE_MAX } from '../residency/handlers.ts'
import { judgeResidency } from '../residency/report.ts'
import type { ServerParts } from '../server-parts.ts'
import { agentIn } from './ask-owners.ts'
import type { Goal } from './goals.ts'

const EXPEDITE_MS = 2000

export interface Leftover {
  readonly text: string
  /** No agent removes it. */
  readonly needsPerson: boolean
}

/** Urges forbidden regions to delete. @returns why it is not yet certain that they have; undefined if it is */
export async function findLeftover(
  server: ServerParts,
  keyspace: KeyspaceName,
  goals: readonly Goal[],
  signal: AbortSignal,
): Promise<Leftover | undefined> {
  const loosened = goals.find(({ key, to }) => {
    const range = server.globalView.ranges.find(keyspace, key)
    return range && to.residency && range.residency?.every((region) => mayHold(to, region)) !== true
  })
  if (loosened !== undefined)
    return { text: `the rule of ${formatTenant(loosened.tenant)} was loosened meanwhile`, needsPerson: true }
  const ruled = goals.flatMap(({ tenant, key, start, end }) => {
    const range = server.globalView.ranges.find(keyspace, key)
    return range && allowedRegions(range) ? [{ ...range, start, end, tenant }] : []
  })
  while (ruled.length > 0) {
    const page = ruled.splice(0, PAGE_MAX)
    await expedite(server, keyspace, page, signal)
    const answers = await askRegions(server, page, signal)
    const unasked = [...answers.values()].flatMap((answer) => answer.unasked)
    const judged = judgeResidency(page, answers, unasked)
    const at = judged.findIndex(({ state }) => state !== 'met')
    if (at < 0) continue
    const name = formatTenant(page[at]?.tenant ?? '')
    const forbidden = judged[at]?.copies.filter((copy) => copy.forbidden) ?? []
    const old = forbidden.find(({ kind }) => kind === 'leftover')
    if (old !== undefined)
      return {
        text: `${old.region} still has or receives rows of ${name}`,
        needsPerson: false,
      }
    const [kept] = forbidden
    if (kept !== undefined)
      return {
        text: `${kept.region} has data of ${name} (${kept.kind}) that only you can remove: meridian residency report ${keyspace}`,
        needsPerson: true,
      }
    const silent = unasked.map(({ region, name: holder, reason }) => `${holder || region}: ${reason}`)
    return { text: `not known whether rows of ${name} are elsewhere; ${silent.join('; ')}`, needsPerson: false }
  }
  return undefined
}

/** The search that follows tells who does not answer. */
async function expedite(
  server: ServerParts,
  keyspace: KeyspaceName,
  ranges: readonly RangeDescriptor[],
  signal: AbortSignal,
): Promise<void> {
  const told = [...server.globalView.regions.keys()].map(async (region) => {
    const spans = ranges.filter((range) => !mayHold(range, region)).map(spanOf)
    if (spans.length > 0)
      await agentIn(server, region, ranges[0]).expediteDeletion({ keyspace, spans }, { timeoutMs: EXPEDITE_MS, signal })
  })
  await Promise.allSettled(told)
}
