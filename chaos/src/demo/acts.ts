import { MeridianError } from '@meridian/topology'
import { failoverAct } from './acts/failover.ts'
import { latencyAct } from './acts/latency.ts'
import { lossAct } from './acts/loss.ts'
import { loadAct } from './acts/load.ts'
import { pauseAct } from './acts/pause.ts'
import { repairAct } from './acts/repair.ts'
import { staleAct } from './acts/stale.ts'
import { taxAct } from './acts/tax.ts'
import { transferAct } from './acts/transfer.ts'
import { UP } from './acts/up.ts'
import { VERDICTS } from './acts/verdicts.ts'
import type { Act } from './demo-context.ts'

/** Acts on a running world, in playing order. */
export const ACTS: readonly Act[] = [
  loadAct,
  latencyAct,
  staleAct,
  failoverAct,
  pauseAct,
  transferAct,
  lossAct,
  taxAct,
  repairAct,
]

export const ACT_NAMES: readonly string[] = [UP.name, ...ACTS.map(({ name }) => name), VERDICTS.name]

/**
 * The acts to play when the user asks for `names`. The first and the last act are always played, and all others need
 * the data of `load`.
 *
 * @throws MeridianError INVALID_ARGUMENT for an unknown act
 */
export function actsToPlay(names: readonly string[] | undefined): readonly Act[] {
  if (names === undefined || names.length === 0) return ACTS
  for (const name of names) {
    if (!ACT_NAMES.includes(name)) {
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `unknown act ${JSON.stringify(name)}; the acts are: ${ACT_NAMES.join(', ')}`,
      )
    }
  }
  const wanted = ACTS.filter(({ name }) => names.includes(name))
  return wanted.length === 0 || wanted.includes(loadAct) ? wanted : [loadAct, ...wanted]
}
