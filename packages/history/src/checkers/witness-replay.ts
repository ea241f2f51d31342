import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { witnessesOf } from './witnessed.ts'

/**
 * Whether the witnesses are reliable. The changes that each one saw, up to the revision of its final dump, must give exactly
 * that dump, and every record must be readable. All claims about commits depend on this check.
 */
export function checkWitnessReplay(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const witnesses = witnessesOf(history)
  if (witnesses.length === 0) findings.gap('the stores had no witness')
  for (const { witness, rev, key, why } of eventsOf(history, 'undecoded')) {
    findings.violation(`${witness}: the record ${key} of revision ${rev} is unreadable: ${why}`)
  }
  let [changes, keys] = [0, 0]
  for (const { witness, seenTo, lost } of witnesses) {
    if (seenTo === undefined) {
      findings.gap(`witness ${witness} is incomplete: ${lost ?? 'it has no recorded end'}`)
      continue
    }
    const state = new Map<string, string>()
    for (const put of eventsOf(history, 'put')) {
      if (put.witness !== witness || BigInt(put.rev) > seenTo) continue
      changes += 1
      if (put.value === '') state.delete(put.key)
      else state.set(put.key, `${put.value} of revision ${put.rev}`)
    }
    const rows = eventsOf(history, 'store-row').filter((row) => row.witness === witness)
    const due = eventsOf(history, 'witness').find((each) => each.witness === witness && each.phase === 'ended')?.rows
    if (rows.length !== due) findings.gap(`the dump of ${witness} has ${rows.length} of ${due ?? 0} rows`)
    for (const row of rows) {
      keys += 1
      const dumped = `${row.value} of revision ${row.rev}`
      const replayed = state.get(row.key)
      if (replayed !== dumped)
        findings.violation(`${witness}: ${row.key} is ${dumped}, but the watch reported ${replayed ?? 'nothing'}`)
      state.delete(row.key)
    }
    if (rows.length !== due) continue
    for (const key of state.keys())
      findings.violation(`${witness}: the watch reported ${key}, but the dump does not have it`)
  }
  if (witnesses.length > 0 && changes === 0) findings.gap('no witness saw a change')
  return findings.verdict(
    `the ${changes} changes seen by ${witnesses.length} witnesses give exactly the ${keys} present keys`,
    {
      witnesses: witnesses.length,
      changes,
      keys,
    },
  )
}
