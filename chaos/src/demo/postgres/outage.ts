import { NS_PER_MS } from '@meridian/history/checkers'
import { MeridianError } from '@meridian/topology'
import { formatMs } from '../../report/figures.ts'
import type { Act } from '../demo-context.ts'
import { showAnswer } from '../user-commands.ts'
import { waitUntil } from '@meridian/drill/wait-until'
import {
  application,
  INDONESIA,
  IRELAND,
  moreWrites,
  pauseMs,
  PER_SECOND,
  rangeOf,
  standbysCopied,
  transactionsOf,
  USA,
} from './tenants.ts'

const NAME = 'outage'

export const outageAct: Act = {
  name: NAME,
  shows:
    "Indonesia's region loses its network, and commits for a moment more. Then all its processes are killed (SIGKILL), PostgreSQL too. By default a person would decide, because a takeover loses those commits. Here the operator has accepted a loss of 30 s beforehand, so a standby takes over when the region's lease has ended.",
  needs: ['move', 'return'],
  play: async (context) => {
    const { world, keyspace, recorder, printer } = context
    const { country } = INDONESIA
    await standbysCopied(context)
    await showAnswer(context, `range policy ${keyspace} --max-lag 30s`)
    const {
      owner: lost,
      standbys: [standby],
    } = rangeOf(context, country)
    if (standby === undefined) throw new MeridianError('NO_ROUTE', `${INDONESIA.name} has no standby`)
    await using usa = application(context, NAME, USA)
    await using ireland = application(context, NAME, IRELAND)
    await using near = application(context, NAME, INDONESIA, lost)
    await moreWrites(context, 'transactions before the outage', [usa, ireland, near])

    // A kill alone may lose nothing: what PostgreSQL has sent still arrives.
    const cut = recorder.now()
    await world.faults.begin({ kind: 'cut', region: lost, direction: 'both' })
    const { acknowledged, errors } = near
    await waitUntil(
      context,
      'transactions after the cut',
      () => near.acknowledged >= acknowledged + PER_SECOND || near.errors >= errors + PER_SECOND,
    )
    const killed = recorder.record({ kind: 'fault', fault: 'kill', target: lost }).t
    const { hit: victims } = await world.faults.begin({ kind: 'kill', region: lost })
    await near.stop()
    const tell = (at: number, text: string): void =>
      printer.quote(`${((at - cut) / NS_PER_MS / 1000).toFixed(1).padStart(5)} s  ${text}`)
    printer.gap()
    tell(cut, `${lost} is cut off`)
    tell(killed, `its ${victims.length} processes are killed; its users turn to ${standby}`)

    await using far = application(context, NAME, INDONESIA, standby)
    await waitUntil(context, 'the takeover', () => rangeOf(context, country, standby).owner !== lost)
    const heir = rangeOf(context, country, standby).owner
    const taken = recorder.record({
      kind: 'txn.owner',
      t0: killed,
      tenant: country,
      how: 'takeover',
      from: lost,
      to: heir,
    }).t
    tell(taken, `${heir} owns ${INDONESIA.name}`)
    await waitUntil(context, 'a transaction at the new owner', () => far.acknowledged > 0)
    const served = transactionsOf(context, far).find(({ status }) => status === 'ok')?.t ?? taken
    tell(served, `${heir} acknowledges the first transaction`)
    await moreWrites(context, 'transactions after the takeover', [far])
    const othersPauseMs = Math.max(...[usa, ireland].map((each) => pauseMs(context, each, cut, recorder.now())))
    await Promise.all([usa, ireland, far].map((each) => each.stop()))
    await showAnswer(context, `tenant show ${keyspace}/${country}`)
    const firstServedMs = (served - killed) / NS_PER_MS
    printer.text(
      `${INDONESIA.name} took no writes for ${formatMs(firstServedMs)}. The longest pause of the other tenants was ${formatMs(othersPauseMs)}.`,
    )
    return { region: lost, heir, takenMs: (taken - killed) / NS_PER_MS, firstServedMs, othersPauseMs }
  },
}
