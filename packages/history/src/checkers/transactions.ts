import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

type History = readonly HistoryEvent[]
type Stored = EventOf<'txn.stored'>

const lastStored = (history: History): Stored[] => [
  ...new Map(eventsOf(history, 'txn.stored').map((stored) => [stored.tenant, stored])).values(),
]

const acknowledgedOf = (history: History, tenant: string): EventOf<'txn'>[] =>
  eventsOf(history, 'txn').filter((txn) => txn.tenant === tenant && txn.status === 'ok')

/** Ids of the transactions that were acknowledged before the snapshot, and that it lacks. */
function missingIn(history: History, { tenant, t0, ids }: Stored): string[] {
  const present = new Set(ids)
  return acknowledgedOf(history, tenant).flatMap(({ id, t }) => (t <= t0 && !present.has(id) ? [id] : []))
}

/** A transfer under load loses nothing: the first snapshot after it has every acknowledged transaction. */
export function checkTransfers(history: History): Verdict {
  const findings = new Findings()
  const transfers = eventsOf(history, 'txn.owner').filter(({ how }) => how === 'transfer')
  if (transfers.length === 0) findings.gap('no tenant was moved')
  let count = 0
  for (const { tenant, to, t0, t } of transfers) {
    const stored = eventsOf(history, 'txn.stored').find((each) => each.tenant === tenant && each.t0 >= t)
    if (stored === undefined) {
      findings.gap(`${tenant} was not read after its move`)
      continue
    }
    const acknowledged = acknowledgedOf(history, tenant).filter((txn) => txn.t <= stored.t0)
    if (!acknowledged.some((txn) => txn.t <= t0) || !acknowledged.some((txn) => txn.t0 >= t))
      findings.gap(`${tenant} did not write both before and after its move`)
    for (const id of missingIn(history, stored)) findings.violation(`${id} was acknowledged, but ${to} lacks it`)
    count += acknowledged.length
  }
  return findings.verdict(
    `after ${transfers.length} moves, the new owners have all ${count} acknowledged transactions`,
    {
      transfers: transfers.length,
      acknowledged: count,
    },
  )
}

/** While a killed region is down, another one takes over its tenants, and acknowledges their transactions. */
export function checkTakenOver(history: History): Verdict {
  const findings = new Findings()
  const faults = eventsOf(history, 'fault')
  const kills = faults.filter(({ fault }) => fault === 'kill')
  if (kills.length === 0) findings.gap('no region was killed')
  let count = 0
  for (const { target, t: killed } of kills) {
    const back = faults.find((each) => each.fault === 'restart' && each.target === target && each.t > killed)
    const isDown = ({ t0, t }: { t0: number; t: number }): boolean => t0 >= killed && t < (back?.t ?? Infinity)
    const takeovers = eventsOf(history, 'txn.owner').filter(
      (each) => each.how === 'takeover' && each.from === target && isDown(each),
    )
    if (takeovers.length === 0) findings.violation(`no region took over from ${target}`)
    for (const { tenant, to } of takeovers) {
      const sent = eventsOf(history, 'txn').filter((txn) => txn.tenant === tenant && isDown(txn))
      const served = sent.filter(({ status }) => status === 'ok').length
      if (sent.length === 0) findings.gap(`${tenant} sent nothing while ${target} was down`)
      else if (served === 0) findings.violation(`${to} acknowledged none of ${sent.length} transactions of ${tenant}`)
      count += served
    }
  }
  return findings.verdict(`the new owner acknowledged ${count} transactions while the old one was down`, {
    kills: kills.length,
    acknowledged: count,
  })
}

/**
 * The list has each acknowledged transaction that the owners lack, once. Besides, it may have only those that they lack and
 * whose client got no answer.
 */
export function checkLostList(history: History): Verdict {
  const findings = new Findings()
  const list = eventsOf(history, 'txn.listed').at(-1)
  const snapshots = lastStored(history)
  const sent = new Map(eventsOf(history, 'txn').map((txn) => [txn.id, txn]))
  const readAt = new Map(snapshots.map(({ tenant, t0 }) => [tenant, t0]))
  const unread = [...sent.values()].find(({ tenant, status, t }) => status === 'ok' && t > (readAt.get(tenant) ?? -1))
  if (list?.complete !== true) findings.gap('there is no complete list of lost transactions')
  else if (unread !== undefined) findings.gap(`${unread.tenant} was not read after its last transaction`)
  if (list?.complete !== true || unread !== undefined) return findings.verdict('', {})

  const present = new Set(snapshots.flatMap(({ ids }) => ids))
  const listed = new Set<string>()
  for (const id of list.ids) {
    const status = sent.get(id)?.status
    if (listed.has(id)) findings.violation(`${id} is listed twice`)
    else if (present.has(id)) findings.violation(`${id} is listed, but its owner has it`)
    else if (status === undefined) findings.violation(`${id} is listed, but no client sent it`)
    else if (status === 'failed') findings.violation(`${id} is listed, but it was refused`)
    listed.add(id)
  }
  const lost = snapshots.flatMap((stored) => missingIn(history, stored))
  for (const id of lost)
    if (!listed.has(id)) findings.violation(`${id} was acknowledged and is lost, but is not listed`)
  if (lost.length === 0) findings.gap('no acknowledged transaction was lost')
  const unanswered = list.ids.filter((id) => sent.get(id)?.status === 'unknown').length
  const rest = unanswered === 0 ? 'and no other' : `and ${unanswered} that committed without an answer to their client`
  return findings.verdict(
    `the list has all ${lost.length} acknowledged transactions that the new owner lacks, ${rest}`,
    {
      lost: lost.length,
      listed: listed.size,
      unanswered,
    },
  )
}

/** Transactions are whole, so the sums stay. An owner has none that was refused. */
export function checkSums(history: History): Verdict {
  const findings = new Findings()
  const sent = new Map(eventsOf(history, 'txn').map(({ id, status }) => [id, status]))
  const snapshots = lastStored(history)
  for (const { tenant, sum, expectedSum, ids } of eventsOf(history, 'txn.stored')) {
    if (sum !== expectedSum) findings.violation(`the sum of ${tenant} is ${sum} instead of ${expectedSum}`)
    for (const id of ids) if (sent.get(id) === 'failed') findings.violation(`${id} was refused, but is stored`)
  }
  const transactions = snapshots.reduce((sum, { ids }) => sum + ids.length, 0)
  if (transactions === 0) findings.gap('no transaction was read back')
  return findings.verdict(`the sums of ${snapshots.length} tenants are right after ${transactions} transactions`, {
    tenants: snapshots.length,
    transactions,
  })
}

/** The fence of a former owner refuses transactions that pass by the proxy. */
export function checkFenced(history: History): Verdict {
  const findings = new Findings()
  const probes = eventsOf(history, 'txn.direct')
  if (probes.length === 0) findings.gap('nothing was sent to a former owner')
  for (const { region, tenant, status, error } of probes) {
    if (status === 'ok') findings.violation(`${region} committed a transaction of ${tenant}, which it does not own`)
    if (status === 'unknown') findings.gap(`${region} gave no answer of its fence: ${error}`)
  }
  return findings.verdict(`${probes.length} direct transactions were refused`, { probes: probes.length })
}

/** `postgres verify` names the row that was changed by hand, and no other. */
export function checkVerified(history: History): Verdict {
  const findings = new Findings()
  const run = eventsOf(history, 'txn.verified').at(-1)
  const rows = run?.rows ?? 0
  if (run === undefined || rows === 0) findings.gap('no rows were compared')
  else {
    const { changed, different } = run
    for (const row of different) if (row !== changed) findings.violation(`the row ${row} differs at a standby`)
    if (!different.includes(changed)) findings.violation(`the row ${changed} was changed by hand, and not found`)
  }
  return findings.verdict(`of ${rows} rows at standbys, only the one that was changed by hand differs`, { rows })
}
