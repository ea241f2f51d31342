import type { ServerFacts } from '@meridian/region-server'
import { isUnfinished } from '@meridian/topology'
import type { GaugeRow, Labels } from './process-metrics.ts'

export const ROLLOUT_GAUGES: readonly GaugeRow<ServerFacts>[] = [
  {
    name: 'meridian_rollout_active_version',
    help: 'Number of the last version of a schema or document that passed the gate.',
    labels: ['subject'],
    read: ({ rollouts = [] }) => rollouts.map(({ record: { subject, active } }) => [{ subject }, active.number]),
  },
  {
    name: 'meridian_rollout_state',
    help: '1 if the rollout of a subject is in this state: running, paused or halted. An unfinished one counts as halted.',
    labels: ['subject', 'state'],
    read: ({ rollouts = [] }) =>
      rollouts.flatMap(({ record }) =>
        ['running', 'paused', 'halted'].map((state): [Labels, number] => [
          { subject: record.subject, state },
          (isUnfinished(record) ? 'halted' : record.state) === state ? 1 : 0,
        ]),
      ),
  },
  {
    name: 'meridian_rollout_targets',
    help: 'Targets of a subject in this region, by state. Only the controller tells them.',
    labels: ['subject', 'state'],
    read: ({ rollouts = [] }) =>
      rollouts.flatMap(({ record: { subject }, counts = {} }) =>
        Object.entries<number>({ ...counts }).map(([state, count]): [Labels, number] => [{ subject, state }, count]),
      ),
  },
]
