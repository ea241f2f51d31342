import { UNLISTED } from '../events/authority-event.ts'
import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { GLOBAL_TIER } from '../events/store-event.ts'
import { constantsOf, NS_PER_MS, waitMs } from './run-facts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

const APPROVALS_MIN = 2

type Take = EventOf<'take.commit'>

/**
 * Safety I12: every takeover is justified in one of five ways.
 * - Silence: the process that takes over saw the same counter for at least W on its own clock. Every longer lease that was granted
 *   before has run out. No later renewal of the holder was acknowledged, before or after. For a region, only silence towards a
 *   working global tier counts: if a pause of the global tier was recorded, W counts from its end. Where counters are not stored, W has
 *   passed since each acknowledged renewal was sent.
 * - Refusal: the node refused a call, and forgoes its leases. W has passed since each other acknowledged renewal was sent.
 * - Surrender: the holder had surrendered exactly that term, epoch, generation or token before.
 * - Loss of the holder: the region or node that held the range or shard had been taken over because of silence.
 * - Force: two different people had approved it.
 */
export function checkTakeovers(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const takes = eventsOf(history, 'take.commit')
  const surrenders = new Map(
    eventsOf(history, 'surrender')
      .toReversed()
      .map((event) => [`${event.what} ${event.under}`, event.t]),
  )
  const ways = { silence: 0, refusal: 0, surrender: 0, fall: 0, force: 0 }
  for (const take of takes) {
    const what = `${take.who} took over ${take.what}, held under ${take.under}`
    if (take.forced) {
      ways.force += 1
      const approvals = new Set(take.approvals).size
      if (approvals < APPROVALS_MIN) findings.violation(`${what}, by force with only ${approvals} approvals`)
      continue
    }
    if (take.counter !== '') {
      const complaint =
        take.counter === UNLISTED
          ? sentComplaint(take, acksOf(take, history), history)
          : silenceComplaint(take, history)
      if (complaint === undefined) ways.silence += 1
      else if (reliesOnNothing(take, history)) ways.refusal += 1
      else findings.violation(`${what}, ${complaint}`)
      continue
    }
    const given = surrenders.get(`${take.what} ${take.under}`)
    if (given !== undefined && given <= take.t) ways.surrender += 1
    else if (fell(take, takes, history)) ways.fall += 1
    else findings.violation(`${what}, without silence, surrender or force`)
  }
  if (takes.length === 0) findings.gap('there was no takeover')
  return findings.verdict(`${takes.length} takeovers, each justified`, { takeovers: takes.length, ...ways })
}

function silenceComplaint(take: Take, history: readonly HistoryEvent[]): string | undefined {
  const { who, what, under, counter, localMs } = take
  const constants = constantsOf(history)
  const observed = eventsOf(history, 'take.observe').filter(
    (event) => event.who === who && event.what === what && event.pinc === take.pinc && event.localMs <= localMs,
  )
  // Only observations since the last change of the counter are silence.
  const moved = observed.findLast((event) => event.counter !== counter)?.localMs ?? Number.NEGATIVE_INFINITY
  const since = observed.find((event) => event.counter === counter && event.localMs > moved)
  if (since === undefined) return `with counter ${counter}, which it had not seen before`
  const grants = grantsTo(take, history)
  const due = waitMs(grants.at(-1)?.leaseMs ?? 0, constants)
  for (const { counter: granted, leaseMs } of grants) {
    // Each lease has its own wait, from when the renewal that granted it, or a later one, was seen.
    const isOlder = BigInt(granted) < BigInt(counter)
    const seen = isOlder ? observed.find((event) => BigInt(event.counter || 0) >= BigInt(granted)) : since
    const [waited, needed] = [localMs - (seen ?? since).localMs, waitMs(leaseMs, constants)]
    if (waited < needed) return `after ${waited.toFixed(0)} ms of silence instead of ${needed.toFixed(0)} ms`
  }
  const answered = what.startsWith('region:') ? answeredForMs(take, history) : undefined
  // In true time, because the observer's clock may run fast.
  if (answered !== undefined && answered < due / (1 + constants.rate))
    return `only ${answered.toFixed(0)} ms after the global tier had begun to answer again`
  const renewed = renewals(what, under, history).find((renewal) => BigInt(renewal.counter) > BigInt(counter))
  if (renewed === undefined) return undefined
  return `with counter ${counter}, although renewal ${renewed.counter} was acknowledged at ${renewed.t}`
}

type Ack = EventOf<'nl.ack'>

/** The renewals of that life that the node got acknowledged, before or after. */
const acksOf = ({ what, under }: Take, history: readonly HistoryEvent[]): Ack[] =>
  eventsOf(history, 'nl.ack').filter(({ node, nodeEpoch }) => `node:${node}` === what && nodeEpoch === under)

function reliesOnNothing(take: Take, history: readonly HistoryEvent[]): boolean {
  const { forgoneAt } = take
  if (forgoneAt === undefined) return false
  const relied = acksOf(take, history).filter(({ forgone }) => forgone !== true)
  return relied.every(({ t, sentAt = t }) => sentAt < forgoneAt) && sentComplaint(take, relied, history) === undefined
}

/** Judges by when these renewals were sent, in true time. The clock of the controller may run fast. */
function sentComplaint({ t }: Take, acks: readonly Ack[], history: readonly HistoryEvent[]): string | undefined {
  const constants = constantsOf(history)
  for (const { leaseMs, t: answeredAt, sentAt = answeredAt } of acks) {
    const [waited, needed] = [(t - sentAt) / NS_PER_MS, waitMs(leaseMs, constants) / (1 + constants.rate)]
    if (waited < needed) return `${waited.toFixed(0)} ms after a renewal was sent instead of ${needed.toFixed(0)} ms`
  }
  return undefined
}

interface Granted {
  readonly counter: string
  readonly leaseMs: number
}

/**
 * The leases that renewals gave the holder in its present term or life, in order. The last one counts for the renewal that
 * was watched too, acknowledged or not. The default length counts if none is recorded.
 */
function grantsTo({ what, under, counter, t: takenNs }: Take, history: readonly HistoryEvent[]): readonly Granted[] {
  const { regionLeaseMs, nodeLeaseMs } = constantsOf(history)
  const isRegion = what.startsWith('region:')
  const grants = renewals(what, under, history).filter(({ t }) => t <= takenNs)
  return [...grants, { counter, leaseMs: grants.at(-1)?.leaseMs ?? (isRegion ? regionLeaseMs : nodeLeaseMs) }]
}

/** For how long G had been answering again at the time of the takeover. */
function answeredForMs({ t, sentAt = t }: Take, history: readonly HistoryEvent[]): number | undefined {
  const led = eventsOf(history, 'store.led').findLast(
    ({ tier, awayMs, t: at }) => tier === GLOBAL_TIER && awayMs > 0 && at <= sentAt,
  )
  return led === undefined ? undefined : (sentAt - led.t) / NS_PER_MS
}

/** The renewals acknowledged to the holder in that term or life. */
function renewals(
  what: string,
  under: string,
  history: readonly HistoryEvent[],
): readonly (Granted & { readonly t: number })[] {
  const name = what.slice(what.indexOf(':') + 1)
  if (what.startsWith('region:'))
    return eventsOf(history, 'rl.ack').filter(({ region, term }) => region === name && term === under)
  if (what.startsWith('node:'))
    return eventsOf(history, 'nl.ack').filter(({ node, nodeEpoch }) => node === name && nodeEpoch === under)
  return []
}

/** Whether the owner region of the range, or the leader node of the shard, had been taken over or had surrendered before. */
function fell(take: Take, takes: readonly Take[], history: readonly HistoryEvent[]): boolean {
  const [kind, name = ''] = take.what.split(':')
  const gone = (holder: string, life?: string): boolean =>
    takes.some(
      (each) =>
        each.what === holder && each.t <= take.t && each !== take && (life === undefined || each.under === life),
    ) ||
    eventsOf(history, 'surrender').some(
      (each) => each.what === holder && each.t <= take.t && (life === undefined || each.under === life),
    )
  if (kind === 'range') {
    const grants = eventsOf(history, 'g.commit').filter(
      ({ range, gen, status }) => String(range) === name && gen === take.under && status !== 'gone',
    )
    return grants.some(({ owner }) => gone(`region:${owner}`))
  }
  if (kind === 'shard') {
    const named = eventsOf(history, 'e.commit').filter(
      ({ shard, gen, epoch, leader }) => shard === name && `g${gen}.e${epoch}` === take.under && leader !== '',
    )
    return named.some(({ leader, leaderNodeEpoch }) => gone(`node:${leader}`, leaderNodeEpoch))
  }
  return false
}
