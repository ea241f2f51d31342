import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { sentence } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { Empty, Loaded } from '../../ui/status.tsx'
import type { Tone } from '../../ui/status.tsx'
import { Ago } from '../../ui/time.tsx'

const SHOWN = 12

const TONES: Partial<Record<string, Tone>> = {
  'region.lost': 'bad',
  'region.global_lost': 'bad',
  'takeover.braked': 'bad',
  'operation.failed': 'bad',
  'rollout.halted': 'bad',
  'region.failed_over': 'warn',
  'node.dead': 'warn',
  'events.lost': 'warn',
  'region.returned': 'good',
  'region.global_returned': 'good',
  'node.returned': 'good',
  'database.forced_open': 'bad',
  'database.forced_ended': 'good',
  'owner.changed': 'info',
}

export function RecentEvents(): JSX.Element {
  const params = { query: { pageSize: SHOWN } }
  const query = useQuery((signal) => answer(api.GET('/v1/events', { params, signal })), [], 3000)
  return (
    <Card title="Recent events" hint="Of all regions, the newest first.">
      <Loaded query={query}>
        {({ events }) =>
          events.length === 0 ? (
            <Empty title="No events yet" />
          ) : (
            <ol class="timeline">
              {events.map(({ id, type, summary, timestamp }) => (
                <li key={id} class={TONES[type]}>
                  <p>{sentence(summary)}</p>
                  <p class="hint">
                    <Ago time={timestamp} /> · {type}
                  </p>
                </li>
              ))}
            </ol>
          )
        }
      </Loaded>
    </Card>
  )
}
