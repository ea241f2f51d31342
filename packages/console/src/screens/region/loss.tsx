import type { JSX } from 'preact'
import type { Schemas } from '../../api/client.ts'
import { count, counted, duration, sentence } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Badge, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { lagText } from '../ranges/lag.ts'
import { CopyTrouble } from '../ranges/range-state.tsx'

type Summary = Schemas['LossSummary']
type Group = Schemas['LossGroup']

export function Loss({ loss }: { readonly loss: Summary }): JSX.Element {
  const heirOf = ({ target }: Group): Schemas['RegionHeir'] | undefined =>
    loss.heirs.find(({ region }) => region === target)
  const columns: Column<Group>[] = [
    {
      title: 'Fails over to',
      cell: (group) => (
        <>
          {group.target === undefined ? <Badge tone="bad">none</Badge> : <RegionName id={group.target} />}{' '}
          {group.byHand && <Badge tone="warn">by hand</Badge>}{' '}
          {heirOf(group)?.hasRoom === false && <Badge tone="warn">short of nodes</Badge>}
        </>
      ),
    },
    { title: 'Ranges', class: 'number', cell: ({ ranges }) => count(ranges) },
    {
      title: 'No writes for',
      class: 'number',
      cell: ({ unavailableMs }) => (unavailableMs === undefined ? 'not known' : `at least ${duration(unavailableMs)}`),
    },
    { title: 'Writes lost', class: 'number', cell: lagText },
    { title: 'Why', class: 'text optional', cell: ({ why }) => <span class="hint">{why}</span> },
  ]
  const voters = `The global tier would have ${counted(loss.votersLeft, 'voter')} and needs ${loss.votersNeeded}.`
  return (
    <Card title="If it is lost now" hint={loss.leadsGlobal ? `${voters} It would have to elect a new leader.` : voters}>
      <LossSummary loss={loss} />
      {loss.groups.map(({ target, byHand, trouble }) => (
        <CopyTrouble key={`${target} ${byHand}`} region={target} trouble={trouble} />
      ))}
      <Table
        label="Failover targets"
        columns={columns}
        rows={loss.groups}
        keyOf={({ target, byHand, why }) => `${target} ${byHand} ${why}`}
      />
    </Card>
  )
}

function LossSummary({
  loss: { brake, groups, votersLeft, votersNeeded, waitMs },
}: {
  readonly loss: Summary
}): JSX.Element {
  const ranges = (is: (group: Group) => boolean): number =>
    groups.filter(is).reduce((sum, group) => sum + group.ranges, 0)
  const [stranded, byHand] = [ranges(({ target }) => target === undefined), ranges((group) => group.byHand)]
  if (votersLeft < votersNeeded)
    return (
      <Notice tone="bad" title="The global tier would have no majority.">
        No range could change its owner.
      </Notice>
    )
  if (groups.length === 0) return <Notice tone="good" title="It owns no range." />
  if (brake !== '')
    return (
      <Notice tone="warn" title="No range would be taken over.">
        {sentence(brake)}
      </Notice>
    )
  if (stranded > 0) return <Notice tone="bad" title={`${counted(stranded, 'range')} would stay unavailable.`} />
  if (byHand > 0)
    return (
      <Notice tone="warn" title={`${counted(byHand, 'range')} would wait for a failover by hand.`}>
        <code>meridian region failover</code> says what that costs, and <code>meridian range policy</code> allows
        automatic takeovers.
      </Notice>
    )
  if (groups.some(({ trouble }) => trouble)) return <Notice tone="warn" title="A standby may lack many writes." />
  return (
    <Notice tone="good" title="Every range has a standby that can take over.">
      The takeover would begin after {duration(waitMs)}.
    </Notice>
  )
}
