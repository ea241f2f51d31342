import { LinkedAbort } from '@meridian/loop'
import { distributionOf } from '../distribution.ts'
import { largestGapMs } from '../latency-tax/open-loop.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { quickPayment } from './payments.ts'
import { SHOP } from './shop.ts'
import type { Shop, ShopOptions } from './shop.ts'

const [NEIGHBOUR, MOVER] = [0, 1]
/** Between an answer and the next write, ms. */
const THINK_MS = 10
/** The pause may end after the transfer does. */
const WRITES_AFTER = 10

/** A tenant moves back and forth under one writer in the first region. The proxy of the third has an idle session. */
export async function runLonePause(
  options: ShopOptions & { readonly transfers: number },
  shop: Shop,
): Promise<SpeedLine[]> {
  const { transfers, seconds, clock, signal, progress } = options
  const { cluster, owner, standby, third } = shop
  await shop.lead()
  const sessions = [
    await shop.session(`${SHOP}/${MOVER}`),
    await shop.session(`${SHOP}/${NEIGHBOUR}`, third.proxyPort),
  ] as const
  using over = new LinkedAbort(signal)
  const acknowledgedMs: number[] = []
  const write = async (): Promise<void> => {
    for (; !over.signal.aborted; await clock.sleep(THINK_MS, signal)) {
      if (!(await quickPayment(() => MOVER)(sessions[0], 1))) throw new Error('assertion: the account is missing')
      acknowledgedMs.push(clock.nowMs())
    }
  }
  const [away, towards]: [number[], number[]] = [[], []]
  const move = async (): Promise<void> => {
    for (let transfer = 1; transfer <= transfers; transfer++) {
      const [target, pausesMs] = transfer % 2 === 1 ? [standby, away] : [owner, towards]
      await clock.sleep(1000 * seconds, over.signal)
      acknowledgedMs.splice(0, acknowledgedMs.length - 1)
      await shop.place(MOVER, target)
      const enough = acknowledgedMs.length + WRITES_AFTER
      await shop.until('writes after the move', () =>
        Promise.resolve(over.signal.aborted || acknowledgedMs.length >= enough),
      )
      pausesMs.push(largestGapMs(acknowledgedMs))
      progress(`${transfer} of ${transfers}, to ${target.id}: pause ${Math.round(largestGapMs(acknowledgedMs))} ms`)
    }
  }
  await Promise.all([write(), move()].map((work) => work.finally(() => over.abort())))
  await Promise.all(sessions.map((session) => session.end()))
  const trip = ['round trip', cluster.world.matrix.rttMs(owner.id, standby.id)] as const
  return Object.entries({ 'away from': away, towards }).map(([where, pausesMs]) =>
    speedLine(`move ${where} one writer, median pause`, 'ms', distributionOf(pausesMs).p50, undefined, trip),
  )
}
