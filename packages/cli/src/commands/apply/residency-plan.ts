import { formatPlace, residencyRule } from '@meridian/topology'
import type { Key, KeyspaceName, RangeDescriptor, RangeMap, RegionId, SetResidencyCommand } from '@meridian/topology'

/** A rule as the file has it. Without a key, it is that of the keyspace. */
export interface WantedRule {
  readonly keyspace: KeyspaceName
  readonly key?: Key
  readonly regions: readonly RegionId[] | 'none'
}

export interface RuleStep {
  readonly change: SetResidencyCommand
  readonly text: string
}

export const ruleName = (map: RangeMap, { keyspace, key }: WantedRule): string =>
  key === undefined ? keyspace : formatPlace({ ...map.find(keyspace, key), keyspace, start: key })

function rangesUnder(map: RangeMap, { keyspace, key }: WantedRule): readonly RangeDescriptor[] {
  if (key === undefined) return map.list(keyspace)
  const range = map.get(keyspace, key)
  return range === undefined ? [] : [range]
}

/** One for each range: after an interruption, the ranges of a keyspace can differ in its rule. */
const presentRules = (map: RangeMap, rule: WantedRule): (readonly RegionId[] | undefined)[] =>
  rangesUnder(map, rule).map((range) => (rule.key === undefined ? range.keyspaceResidency : range.residency))

/** The owners and standbys that the rule would forbid. */
export const copiesOutside = (map: RangeMap, rule: WantedRule): { range: RangeDescriptor; region: RegionId }[] =>
  rangesUnder(map, rule).flatMap((range) =>
    [range.owner, ...range.standbys]
      .filter((region) => rule.regions !== 'none' && !rule.regions.includes(region))
      .map((region) => ({ range, region })),
  )

/** Sets the rule, unless it is there. */
export function ruleStep(map: RangeMap, rule: WantedRule): RuleStep | undefined {
  const { regions: given, ...scope } = rule
  const regions = given === 'none' ? undefined : residencyRule(given)
  if (presentRules(map, rule).every((present) => present?.join() === regions?.join())) return undefined
  return {
    change: { kind: 'set-residency', ...scope, ...(regions && { regions }) },
    text: `${ruleName(map, rule)}: residency ${regions?.join() ?? 'none'}`,
  }
}

/** The step before data moves. It allows the new regions and those that still have a copy, so no rule is lifted for a move. */
export function stepBeforeMoves(map: RangeMap, rule: WantedRule): RuleStep | undefined {
  const { regions } = rule
  const leaving = copiesOutside(map, rule).map(({ region }) => region)
  if (regions === 'none' || leaving.length === 0) return ruleStep(map, rule)
  if (presentRules(map, rule).every((present) => regions.every((region) => present?.includes(region)))) return undefined
  const step = ruleStep(map, { ...rule, regions: [...new Set([...regions, ...leaving])] })
  return step && { ...step, text: `${step.text}, until the copies have moved` }
}
