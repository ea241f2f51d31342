import { AUTHORITY_ROLE } from '@meridian/global'
import type { Confinement } from '@meridian/global'
import type { DutyReport, LoopScope, SideDuties, SideDuty } from '@meridian/loop'
import { CONTROLLER_ROLE } from '@meridian/region'
import { coordinate } from '@meridian/store'
import type { CampaignOptions, Duty } from '@meridian/store'
import type { OperationMetrics } from './ports.ts'
import type { Tiers } from './start/tiers.ts'

type Loop = (signal: AbortSignal) => Promise<void>

/** Background work, by who runs it. Each duty runs until its signal aborts. */
export interface Duties {
  /** For the leader of the global tier. A failure ends the server, unless the duty is wrapped in `aside`. */
  readonly globalDuties?: readonly Duty[]
  /** The same for the controller of the region. */
  readonly regionalDuties?: readonly Duty[]
  /** For every server that is fit to lead at the global tier. */
  readonly campaigns?: Readonly<Record<string, Loop>>
  /** For every server. A failure ends it, because it would act on facts that are no longer true. */
  readonly loops?: Readonly<Record<string, Loop>>
  /** For every server. They are retried, and a failure shows in its health. */
  readonly sideLoops?: Readonly<Record<string, SideDuty>>
}

/** Makes a side duty of a leader's duty. */
export type Aside = (
  name: string,
  duty: (...leading: [...Parameters<Duty>, report: DutyReport]) => Promise<void>,
) => Duty

interface DutyMeans extends Pick<Tiers, 'globalStore' | 'regionStore' | 'clockKeeper'> {
  readonly candidate: Omit<CampaignOptions, 'role' | 'signal'>
  readonly confinement: Confinement
  readonly sideDuties: SideDuties
  readonly metrics: OperationMetrics
  readonly scope: LoopScope
  /** Ends before `scope`, so that other servers lead at once. */
  readonly elections: LoopScope
}

export function startDuties(all: readonly Duties[], means: DutyMeans): void {
  const { globalStore, regionStore, clockKeeper, candidate, confinement, sideDuties, metrics, scope, elections } = means
  const unlessUnfit = (campaign: Loop): Loop => confinement.unlessConfined(clockKeeper.unlessDoubted(campaign))
  const elect =
    (store: Tiers['regionStore'], role: string, kind: 'globalDuties' | 'regionalDuties'): Loop =>
    (signal) =>
      coordinate(store, { ...candidate, role, signal }, [
        async (_, ended) => metrics.elected(role, ended),
        ...all.flatMap((each) => each[kind] ?? []),
      ])

  for (const { sideLoops = {}, loops = {} } of all) {
    for (const [name, run] of Object.entries(sideLoops)) scope.start(name, (abort) => sideDuties.run(name, run, abort))
    for (const [name, run] of Object.entries(loops)) scope.start(name, run)
  }
  elections.start('global duties', unlessUnfit(elect(globalStore, AUTHORITY_ROLE, 'globalDuties')))
  for (const { campaigns = {} } of all) {
    for (const [name, run] of Object.entries(campaigns)) elections.start(name, unlessUnfit(run))
  }
  elections.start(
    'regional duties',
    clockKeeper.unlessSiblingIsBetter(elect(regionStore, CONTROLLER_ROLE, 'regionalDuties')),
  )
}
