import type { JSX } from 'preact'
import { PauseButton } from '../../change/pause.tsx'
import { href } from '../../route.ts'
import { overview, overviewProblem, presentCounts } from '../../state/overview.ts'
import type { Overview, Region } from '../../state/overview.ts'
import { useOutages } from '../../state/tenants.ts'
import { count, counted, duration } from '../../ui/format.ts'
import { Card, Page } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { FromTo, hueOf, leaseText, RegionName, RegionState } from '../../ui/region-name.tsx'
import { Meter, ProblemNotice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { Ago } from '../../ui/time.tsx'
import { OutageCard, PastOutages } from '../outages/outage-cards.tsx'
import { Problems } from '../problems.tsx'
import { headline } from './headline.ts'
import { WorldMap } from './map.tsx'
import { TrafficCard, useTraffic } from './traffic.tsx'

export function WorldScreen(): JSX.Element | null {
  const world = overview.value
  const [{ data: outages = [], problem }, traffic] = [useOutages(), useTraffic()]
  if (world === undefined) return null
  const isLive = overviewProblem.value === undefined
  return (
    <Page
      title={isLive ? headline(world) : 'The present state is not known'}
      lead={<Summary world={world} />}
      actions={world.pause === undefined && <PauseButton />}
    >
      {isLive && problem && (
        <ProblemNotice problem={problem}>So it is not known whether tenants can write.</ProblemNotice>
      )}
      {outages
        .filter(({ ongoing }) => ongoing)
        .map((outage) => (
          <OutageCard key={`${outage.keyspace} ${outage.region}`} outage={outage} />
        ))}
      <div class={isLive ? '' : 'stale'}>
        <WorldMap world={world} crossings={traffic.problem ? [] : (traffic.data?.crossings ?? [])} />
      </div>
      {(world.problems.length > 0 || world.flows.length > 0) && (
        <div class="columns">
          <Problems problems={world.problems} />
          <Flows world={world} />
        </div>
      )}
      <TrafficCard query={traffic} />
      <PastOutages outages={outages.filter(({ ongoing }) => !ongoing)} />
      <Card title="Regions">
        <Table label="Regions" columns={columnsOf(world)} rows={world.regions} keyOf={({ region }) => region} />
      </Card>
    </Page>
  )
}

function Summary({ world }: { readonly world: Overview }): JSX.Element {
  const leader = world.global?.reachable ? world.global.leader : undefined
  return (
    <>
      {counted(world.ranges, 'range')} of {counted(world.keyspaceCount, 'keyspace')} in{' '}
      {counted(world.regions.length, 'region')}. {leader !== undefined && `The global leader is in ${leader}. `}
      {world.operationsRunning > 0 && (
        <Link href={href(['operations'])}>
          {counted(world.operationsRunning, 'operation is', 'operations are')} running.
        </Link>
      )}
    </>
  )
}

function Flows({ world }: { readonly world: Overview }): JSX.Element | null {
  if (world.flows.length === 0) return null
  return (
    <Card title="Changes of owner" actions={<Link href={href(['operations'])}>Operations</Link>}>
      <ul class="rows">
        {world.flows.map(({ source, target, kind, ranges, moving, wallMs }) => (
          <li key={`${source} ${target} ${kind}`}>
            <p class="inline">
              <FromTo source={source} target={target} />
              <span class="hint">
                {ranges > 0 && `${counted(ranges, 'range')} ${kind === 'takeover' ? 'taken over' : 'transferred'}`}
                {ranges > 0 && moving > 0 && ', '}
                {moving > 0 && `${counted(moving, 'range')} on the way`}
              </span>
            </p>
            <span class="hint">
              <Ago time={wallMs} />
            </span>
          </li>
        ))}
      </ul>
    </Card>
  )
}

const UNKNOWN = <span class="hint">not known</span>

function columnsOf(world: Overview): Column<Region>[] {
  const tripTo = (id: string): number | undefined =>
    world.roundTrips.find(({ source, target }) =>
      [`${source} ${target}`, `${target} ${source}`].includes(`${world.region} ${id}`),
    )?.rttMs
  return [
    { title: 'Region', cell: ({ region }) => <RegionName id={region} /> },
    { title: 'Place', class: 'optional', cell: ({ displayName }) => <span class="hint">{displayName}</span> },
    { title: 'State', cell: (region) => <RegionState region={region} /> },
    {
      title: 'Owns',
      class: 'number',
      cell: ({ region, rangesOwned }) => (
        <Link href={href(['ranges'], { owner: region })}>{counted(rangesOwned, 'range')}</Link>
      ),
    },
    { title: 'Standby for', class: 'number optional', cell: ({ rangesFollowed }) => count(rangesFollowed) },
    {
      title: 'Nodes up',
      class: 'number optional',
      cell: (region) => {
        const counts = presentCounts(region)
        return counts === undefined ? UNKNOWN : `${count(counts.nodesUp)} of ${count(counts.nodes)}`
      },
    },
    {
      title: `Round trip from ${world.region}`,
      class: 'number optional',
      cell: ({ region, state }) => {
        const ms = state === 'lost' ? undefined : tripTo(region)
        return region === world.region ? '–' : ms === undefined ? UNKNOWN : duration(ms)
      },
    },
    {
      title: 'Lease left',
      class: 'number optional',
      cell: (region) =>
        region.leaseMarginMs === undefined ? (
          UNKNOWN
        ) : (
          <span class={`inline ${hueOf(region.region)}`}>
            {leaseText(region)}
            <Meter share={region.leaseMarginMs / region.leaseMs} tone={region.state === 'late' ? 'warn' : undefined} />
          </span>
        ),
    },
  ]
}
