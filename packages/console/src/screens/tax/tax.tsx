import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { ChangeButton } from '../../change/change-button.tsx'
import { overview } from '../../state/overview.ts'
import { count, duration, sentence } from '../../ui/format.ts'
import { Card, Page, Stat, Stats } from '../../ui/layout.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { askedRegion, headersFor, RegionChoice } from '../asked-region.tsx'
import { Candidates, cheapest, costWith, explainLeader, PreferDialog } from './leader.tsx'
import type { Explanation } from './leader.tsx'

type Row = Schemas['TaxRow']

const EVERY_MS = 5000

export function TaxScreen(): JSX.Element {
  return (
    <Page title="Latency tax" lead="What a commit costs, against the floor that distance sets.">
      {overview.value?.global?.reachable === false ? (
        <Notice title="Where the leader should be is not known.">
          Only a server that reaches the global tier can say it.
        </Notice>
      ) : (
        <Leader />
      )}
      <Measured />
    </Page>
  )
}

function Leader(): JSX.Element {
  const query = useQuery(explainLeader, [], EVERY_MS)
  return (
    <Loaded query={query}>
      {(of) => (
        <>
          <Figures of={of} />
          <Card
            title="Where the leader should be"
            hint="What a global commit would cost with the leader in each region, from measured round trips and demand."
            actions={
              <ChangeButton permission="leader:place" class="small" dialog={<PreferDialog of={of} />}>
                Prefer a region…
              </ChangeButton>
            }
          >
            <Candidates of={of} />
          </Card>
        </>
      )}
    </Loaded>
  )
}

function Figures({ of }: { readonly of: Explanation }): JSX.Element {
  const [nowMs, best] = [costWith(of, of.leader), cheapest(of)]
  const savedMs = nowMs === undefined || best?.costMs === undefined ? undefined : nowMs - best.costMs
  return (
    <Stats>
      <Stat label="Global leader" hint={of.preferred === '' ? 'placed by cost' : `${of.preferred} is preferred`}>
        {of.leader === '' ? '–' : <RegionName id={of.leader} />}
      </Stat>
      <Stat label="Expected cost" hint="of a global commit">
        {nowMs === undefined ? '–' : duration(nowMs)}
      </Stat>
      <Stat
        label="Above the floor"
        hint={of.surplusMs === undefined ? 'not measured yet' : 'measured, with any leader'}
      >
        {of.surplusMs === undefined ? '–' : duration(of.surplusMs)}
      </Stat>
      <Stat
        label="Best place"
        hint={savedMs !== undefined && (savedMs > 0 ? `would save ${duration(savedMs)}` : 'no place costs less')}
      >
        {best === undefined ? '–' : <RegionName id={best.region} />}
      </Stat>
    </Stats>
  )
}

function Measured(): JSX.Element {
  const region = askedRegion()
  const query = useQuery(
    (signal) => answer(api.GET('/v1/tax', { headers: headersFor(region), signal })),
    [region],
    EVERY_MS,
  )
  return (
    <Card
      title="Measured commits"
      hint={`As one server of ${region} has timed them since its start.`}
      actions={<RegionChoice label="Region that measured" />}
    >
      <Loaded query={query}>
        {({ rows }) => {
          const { global = [], regional = [], data = [] } = Object.groupBy(rows, ({ tier }) => tier)
          return (
            <>
              {rows.length === 0 && <Empty title="No commits yet" />}
              {global.length + regional.length > 0 && (
                <p class="inline hint">
                  <span class="swatch floor">Floor</span>
                  <span class="swatch tax">Median above the floor</span>
                </p>
              )}
              <Tier name="Global tier" rows={global} />
              <Tier name="Regional tier" rows={regional} />
              {data.map(({ operation, floorMs, floorReason }) => (
                <Notice key={`${operation} ${floorReason}`}>
                  {sentence(
                    `each ${operation} waits for ${floorReason}${floorMs > 0 ? `: at least ${duration(floorMs)}` : ''}`,
                  )}
                </Notice>
              ))}
            </>
          )
        }}
      </Loaded>
    </Card>
  )
}

const keyOf = ({ operation, clientRegion, leaderRegion }: Row): string => `${operation} ${clientRegion} ${leaderRegion}`

/** Each tier has a scale of its own: a regional commit takes a hundredth of the time of a global one. */
function Tier({ name, rows }: { readonly name: string; readonly rows: readonly Row[] }): JSX.Element {
  const most = Math.max(...rows.flatMap(({ floorMs, p50Ms }) => [floorMs, p50Ms]))
  const width = (ms: number): string => `${(100 * Math.max(0, ms)) / (most || 1)}%`
  const columns: Column<Row>[] = [
    { title: name, class: 'tax-name', cell: ({ operation }) => operation },
    {
      title: 'Leader in',
      class: 'tax-name optional',
      cell: ({ leaderRegion }) => (leaderRegion === '' ? '–' : <RegionName id={leaderRegion} />),
    },
    {
      title: 'Compared',
      class: 'bar-cell optional',
      cell: ({ floorMs, p50Ms, floorReason }) => (
        <span class="cost-bar" title={floorReason} aria-hidden="true">
          <span class="floor" style={{ width: width(floorMs) }} />
          <span class="tax" style={{ width: width(p50Ms - floorMs) }} />
        </span>
      ),
    },
    { title: 'Floor', class: 'number tax-figure', cell: ({ floorMs }) => (floorMs > 0 ? duration(floorMs) : '–') },
    { title: 'Median', class: 'number tax-figure', cell: ({ p50Ms }) => duration(p50Ms) },
    { title: 'p99', class: 'number tax-figure optional', cell: ({ p99Ms }) => duration(p99Ms) },
    {
      title: 'Tax',
      class: 'number tax-figure',
      cell: ({ ratioP50 }) => (ratioP50 > 0 ? <strong>{ratioP50.toFixed(2)}×</strong> : '–'),
    },
    { title: 'Count', class: 'number tax-figure optional', cell: (row) => count(row.count) },
  ]
  return (
    <Table
      label={name}
      columns={columns}
      rows={rows.toSorted((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))}
      keyOf={keyOf}
    />
  )
}
