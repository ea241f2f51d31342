import { value } from '@meridian/postgres'
import { distributionOf } from '../distribution.ts'
import { largestGapMs } from '../latency-tax/open-loop.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { Payments, quickPayment, slowPayment } from './payments.ts'
import type { Payment } from './payments.ts'
import { SHOP } from './shop.ts'
import type { Shop, ShopOptions } from './shop.ts'

const [NEIGHBOUR, MOVER] = [0, 1]
const NEIGHBOUR_PER_SECOND = 50
/** Enough for the rate while the tenant is away, and each write takes two round trips. */
const SESSIONS = 40
/** With its statement and the ways, such a transaction stays below the 100 ms for which a freeze waits. */
const SLOW = { ms: 80, sessions: 4, perSecond: 25 }
/** The pause may end after the transfer does. */
const AFTER_MS = 1000

/** A tenant moves back and forth while an application in the first region pays, through its proxy. */
export async function runTransferPause(
  options: ShopOptions & { readonly transfers: number; readonly perSecond: number },
  shop: Shop,
): Promise<SpeedLine[]> {
  const { transfers, perSecond, seconds, clock, signal, progress } = options
  const { cluster, owner, standby } = shop
  await shop.lead()
  const pool = (tenant: number, sessions: number, { proxyPort } = owner) =>
    Promise.all(Array.from({ length: sessions }, () => shop.session(`${SHOP}/${tenant}`, proxyPort)))
  const pay = (tenant: number): Payment => quickPayment(() => tenant)
  await using neighbour = new Payments(options, await pool(NEIGHBOUR, 4), NEIGHBOUR_PER_SECOND, pay(NEIGHBOUR))
  await using mover = new Payments(options, await pool(MOVER, SESSIONS), perSecond, pay(MOVER))
  const ofMover = [mover]
  const pauses: { readonly ms: number; readonly target: string; readonly fromMs: number }[] = []
  const [quiet, during]: [number[], number[]] = [[], []]
  const neighbourMs = (fromMs: number, toMs: number): number[] =>
    neighbour.between(fromMs, toMs).map(({ tookMs }) => tookMs)
  for (let transfer = 1; transfer <= transfers; transfer++) {
    const [source, { id: target }] = transfer % 2 === 1 ? [owner, standby] : [standby, owner]
    // From another region, the same transaction would take more than 100 ms.
    const beside = await pool(MOVER, SLOW.sessions, source)
    await using slow = new Payments(options, beside, SLOW.perSecond, slowPayment(MOVER, SLOW.ms))
    ofMover.push(slow)
    const quietMs = clock.nowMs()
    await clock.sleep(1000 * seconds, signal)
    quiet.push(...neighbourMs(quietMs, clock.nowMs()))
    const begunMs = clock.nowMs()
    const lastMs = mover.paid.at(-1)?.atMs ?? begunMs
    await shop.place(MOVER, { id: target })
    const afterMs = clock.nowMs() + AFTER_MS
    await shop.until('a payment', () => Promise.resolve(mover.between(afterMs, Infinity).length > 0))
    const acknowledgedMs = mover.between(lastMs, Infinity).map(({ atMs }) => atMs)
    const ms = largestGapMs(acknowledgedMs)
    const resumedMs = acknowledgedMs.find((atMs, at) => atMs - (acknowledgedMs[at - 1] ?? atMs) === ms) ?? 0
    during.push(...neighbourMs(begunMs, Math.max(afterMs - AFTER_MS, resumedMs)))
    pauses.push({ ms, target, fromMs: resumedMs - ms })
    progress(`${transfer} of ${transfers}, to ${target}: pause ${Math.round(ms)} ms`)
    await slow[Symbol.asyncDispose]()
    await Promise.all(beside.map((session) => session.end()))
  }
  await Promise.all([mover, neighbour].map((payments) => payments[Symbol.asyncDispose]()))
  const failures = [...ofMover, neighbour].flatMap((payments) => payments.failures)
  for (const [text, same] of Map.groupBy(failures, String)) progress(`${same.length} failed: ${text}`)
  const sum = 'select sum(balance) from public.accounts where tenant = $1'
  const acknowledged = ofMover.reduce((count, { paid }) => count + paid.length, 0)
  const lost = acknowledged - Number(await value(await shop.session(`${SHOP}/${MOVER}`), sum, [MOVER]))
  const medianTo = (id: string, where: string): SpeedLine => {
    const own = pauses.filter(({ target }) => target === id)
    const { p50 } = distributionOf(own.map(({ ms }) => ms))
    const { fromMs } = own.reduce((a, b) => (Math.abs(b.ms - p50) < Math.abs(a.ms - p50) ? b : a))
    const around = mover.between(fromMs - AFTER_MS / 2, fromMs + p50 + AFTER_MS)
    const what = `move ${where} ${perSecond} transactions/s, median pause`
    return {
      ...speedLine(what, 'ms', p50, undefined, ['round trip', cluster.world.matrix.rttMs(owner.id, standby.id)]),
      writes: around.map(({ atMs, tookMs }) => [Math.round(atMs - fromMs), Math.round(tookMs)]),
    }
  }
  return [
    medianTo(standby.id, 'away from'),
    medianTo(owner.id, 'towards'),
    speedLine(`the longest of these ${transfers} pauses`, 'ms', Math.max(...pauses.map(({ ms }) => ms))),
    speedLine(
      `transfer, failed of ${figure(acknowledged + neighbour.paid.length + failures.length)}`,
      'transactions',
      failures.length,
      { most: 0 },
    ),
    speedLine('transfer, acknowledged and lost', 'transactions', Math.max(0, lost), { most: 0 }),
    speedLine('another tenant meanwhile, median', 'ms', distributionOf(during).p50, undefined, [
      'no transfer',
      distributionOf(quiet).p50,
    ]),
  ]
}
