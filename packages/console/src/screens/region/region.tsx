import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { href } from '../../route.ts'
import { overview, presentCounts, regionOf } from '../../state/overview.ts'
import type { Region } from '../../state/overview.ts'
import { count, duration, figure, roughly } from '../../ui/format.ts'
import { Card, Page, Stat, Stats } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { hueOf, leaseText, RegionState } from '../../ui/region-name.tsx'
import { Badge, Empty, Loaded, Meter, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { RegionChoice } from '../asked-region.tsx'
import { Problems } from '../problems.tsx'
import { Loss } from './loss.tsx'
import { Nodes } from './nodes.tsx'

/** @param id undefined: the region of the server that answers */
export function RegionScreen({ id = overview.value?.region ?? '' }: { readonly id: string | undefined }): JSX.Element {
  const region = regionOf(id)
  const choice = <RegionChoice label="Regions" current={id} hrefOf={(each) => href(['regions', each])} />
  return (
    <Page title={id} lead={region?.displayName ?? 'The cluster has no such region.'} actions={choice}>
      {region && <Details region={region} />}
    </Page>
  )
}

function Details({ region }: { readonly region: Region }): JSX.Element {
  const { region: id, state } = region
  const counts = presentCounts(region)
  const params = { path: { region: id } }
  const described = useQuery((signal) => answer(api.GET('/v1/views/regions/{region}', { params, signal })), [id], 3000)
  const isOld = counts === undefined
  return (
    <>
      {isOld && region.counts && (
        <Notice tone="warn" title={`No news from ${id}.`}>
          Its nodes and shards are shown as they were {roughly(region.counts.ageMs)} ago.
        </Notice>
      )}
      <Stats>
        <Stat label="State" hint={overview.value?.global?.leader === id && 'has the global leader'}>
          <RegionState region={region} />
        </Stat>
        <Stat label="Lease left" hint={`of ${duration(region.leaseMs)}`} tone={state === 'late' ? 'warn' : undefined}>
          {leaseText(region)}
        </Stat>
        <Stat label="Ranges" hint={`standby for ${count(region.rangesFollowed)}`}>
          <Link href={href(['ranges'], { owner: id })}>{count(region.rangesOwned)}</Link>
        </Stat>
        <Stat
          label="Shards"
          hint={isOld ? 'not known' : `${count(counts.shardsLeaderless)} without leader`}
          tone={counts?.shardsLeaderless ? 'warn' : undefined}
        >
          {isOld ? '–' : count(counts.shards)}
        </Stat>
        <Stat
          label="Nodes up"
          hint={isOld ? 'not known' : `of ${count(counts.nodes)}`}
          tone={counts && counts.nodesUp < counts.nodes ? 'warn' : undefined}
        >
          {isOld ? '–' : count(counts.nodesUp)}
        </Stat>
      </Stats>
      <Problems problems={overview.value?.problems.filter((problem) => problem.region === id) ?? []} />
      <Loaded query={described}>
        {({ zones, loss }) => (
          <>
            {loss && state !== 'lost' && <Loss loss={loss} />}
            <div class={`columns ${isOld ? 'hue-none' : hueOf(id)}`}>
              <Zones zones={zones} isOld={isOld} />
              <Nodes region={id} />
            </div>
          </>
        )}
      </Loaded>
    </>
  )
}

type Zone = Schemas['ZoneSummary']

function Zones({ zones, isOld }: { readonly zones: readonly Zone[]; readonly isOld: boolean }): JSX.Element {
  const sum = (of: (zone: Zone) => number): number => zones.reduce((all, zone) => all + of(zone), 0)
  const most = (of: (zone: Zone) => number): number => Math.max(0, ...zones.map(of))
  const bar = (title: string, of: (zone: Zone) => number): Column<Zone> => ({
    title,
    class: 'number',
    cell: (zone) => (
      <span class="inline">
        {count(of(zone))} <Meter share={of(zone) / most(of)} />
      </span>
    ),
  })
  const columns: Column<Zone>[] = [
    { title: 'Zone', cell: ({ zone }) => zone },
    {
      title: 'Nodes up',
      cell: ({ nodes, nodesUp }) =>
        isOld ? (
          'not known'
        ) : (
          <Badge tone={nodesUp < nodes ? 'warn' : undefined}>{`${count(nodesUp)} of ${count(nodes)}`}</Badge>
        ),
    },
    bar('Leaders', ({ shardsLed }) => shardsLed),
    { ...bar('Replicas', ({ shardsHeld }) => shardsHeld), class: 'number optional' },
  ]
  const nodes = sum((zone) => zone.nodes)
  const evenness =
    `The busiest node leads ${count(most((zone) => zone.shardsLedMax))}, and the mean is ${figure(sum((zone) => zone.shardsLed) / nodes)}. ` +
    `The fullest holds ${count(most((zone) => zone.shardsHeldMax))}, and the mean is ${figure(sum((zone) => zone.shardsHeld) / nodes)}.`
  return (
    <Card title="Shards by zone" hint={nodes > 0 && evenness}>
      <Table
        label="Zones"
        columns={columns}
        rows={zones}
        keyOf={({ zone }) => zone}
        empty={<Empty title="This server knows no nodes of the region" />}
      />
    </Card>
  )
}
