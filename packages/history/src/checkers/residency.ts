import { parseKey, rangeContains } from '@meridian/topology'
import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

type Commit = EventOf<'g.commit'>

/** A leader that is cut off goes on feeding a former standby until its region lease ends, ns. */
const FED_AFTER_NS = 15e9

const regionsOf = ({ owner, standbys = [] }: Commit): readonly string[] => [owner, ...standbys]
const allows = ({ rules = [] }: Commit, region: string): boolean => rules.every((rule) => rule.includes(region))

/**
 * I47: no commit names an owner or standby against the rules of its keys, or loses a rule on the way. No disk in a forbidden region
 * gets a value, except one that was written while that region still was owner or standby of the key.
 */
export function checkResidency(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const commits = eventsOf(history, 'g.commit').filter(({ status }) => status !== 'gone')
  const past = new Map<string, Commit[]>()
  const commitsOf = (keyspace: string, text: string): Commit[] => {
    const key = parseKey(text)
    const has = ({ start, end }: Commit): boolean => rangeContains({ start: parseKey(start), end: parseKey(end) }, key)
    const found = past.get(`${keyspace}/${text}`) ?? commits.filter((each) => each.keyspace === keyspace && has(each))
    past.set(`${keyspace}/${text}`, found)
    return found
  }

  for (const commit of commits) {
    const forbidden = regionsOf(commit).filter((region) => !allows(commit, region))
    if (forbidden.length > 0)
      findings.violation(
        `revision ${commit.rev} gives range ${commit.range} to ${forbidden.join(', ')} against its rule`,
      )
    commitsOf(commit.keyspace, commit.start)
  }
  for (const [key, ofKey] of past) {
    for (const [at, after] of ofKey.entries()) {
      const before = ofKey[at - 1]
      if (before === undefined || JSON.stringify(before.rules) === JSON.stringify(after.rules)) continue
      if (before.gen !== after.gen || regionsOf(before).join() !== regionsOf(after).join())
        findings.violation(`revision ${after.rev} changes the rule of ${key} together with its bounds or regions`)
    }
  }

  const writes = eventsOf(history, 'req.inv').filter(({ tier, f }) => tier === 'data' && f === 'write')
  const writtenAt = new Map(writes.map(({ value, t }) => [value, t]))
  let restricted = 0
  for (const { replica, region, keyspace, key, value, t } of eventsOf(history, 'disk.value')) {
    const known = commitsOf(keyspace, key).filter((commit) => commit.t <= t)
    const now = known.at(-1)
    if (now?.rules === undefined) continue
    restricted += 1
    if (allows(now, region)) continue
    const held = known.findLastIndex((commit) => commit.status !== 'vacant' && regionsOf(commit).includes(region))
    const leftAt = held < 0 ? -Infinity : (known[held + 1]?.t ?? t)
    if ((writtenAt.get(value) ?? t) > leftAt + FED_AFTER_NS)
      findings.violation(
        `${replica} stored a value of ${keyspace}/${key}, although revision ${now.rev} forbids ${region}`,
      )
  }
  if (restricted === 0) findings.gap('no disk got a value of a range with a rule')
  const ruled = commits.filter(({ rules }) => rules !== undefined).length
  return findings.verdict(`${ruled} commits and ${restricted} stored values kept their rules`, { ruled, restricted })
}
