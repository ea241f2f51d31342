import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { overview, regionOf } from '../../state/overview.ts'
import { counted, sentence } from '../../ui/format.ts'
import { Badge, Notice } from '../../ui/status.tsx'

/** The worst that is true of a range. */
export function RangeState({ summary }: { readonly summary: Schemas['RangeSummary'] }): JSX.Element {
  const { range, lost, trouble, shardsLeaderless } = summary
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
  if (shardsLeaderless === undefined) return <Badge>not known</Badge>
  if (shardsLeaderless > 0) return <Badge tone="warn">{counted(shardsLeaderless, 'shard')} without leader</Badge>
  if (trouble?.state === 'stopped') return <Badge tone="bad">a copy has stopped</Badge>
  if (trouble) return <Badge tone="warn">a copy is silent</Badge>
  return <Badge tone="good">active</Badge>
}

interface TroubleProps {
  readonly region: string | undefined
  readonly trouble: Schemas['CopyTrouble'] | undefined
}

export function CopyTrouble({ region, trouble }: TroubleProps): JSX.Element | null {
  if (trouble === undefined) return null
  const hasStopped = trouble.state === 'stopped'
  return (
    <Notice
      tone={hasStopped ? 'bad' : 'warn'}
      title={`The copy in ${region} ${hasStopped ? 'has stopped' : 'is not known to work'}.`}
    >
      {sentence(trouble.why)}
    </Notice>
  )
}
