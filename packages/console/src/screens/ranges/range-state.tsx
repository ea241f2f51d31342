import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { overview, regionOf } from '../../state/overview.ts'
import { counted } from '../../ui/format.ts'
import { Badge } from '../../ui/status.tsx'

/** The worst that is true of a range. */
export function RangeState({ summary }: { readonly summary: Schemas['RangeSummary'] }): JSX.Element {
  const { range, lost, shardsLeaderless = 0 } = summary
  const { state: owner, leaseMarginMs } = regionOf(range?.owner ?? '') ?? {}
  const refuses = overview.value?.problems.some(
    ({ kind, region }) => kind === 'writes-refused' && region === range?.owner,
  )
  if (lost) return <Badge tone="bad">data lost</Badge>
  if (owner === 'lost') return <Badge tone="bad">owner lost</Badge>
  if (owner === 'late') return <Badge tone="warn">owner silent</Badge>
  if (range?.status === 'vacant') return <Badge>vacant</Badge>
  if (owner === 'unknown') return <Badge>not known</Badge>
  if (refuses && leaseMarginMs === 0) return <Badge tone="bad">no writes</Badge>
  if (range?.status !== 'active') return <Badge tone="info">{range?.status}</Badge>
  if (shardsLeaderless > 0) return <Badge tone="warn">{counted(shardsLeaderless, 'shard')} without leader</Badge>
  return <Badge tone="good">active</Badge>
}
