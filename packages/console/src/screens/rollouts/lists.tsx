import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { useQuery } from '../../api/use-query.ts'
import { hrefWith, route } from '../../route.ts'
import { count } from '../../ui/format.ts'
import { Card } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { RegionName } from '../../ui/region-name.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Pager, pageToken, Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { EVERY_MS, pathOf, State, versionText } from './rollout-parts.tsx'
import type { Rollout } from './rollout-parts.tsx'

type Target = Schemas['RolloutTargetStatus']
type Range = Schemas['RolloutRangeStatus']
type List = 'targets' | 'ranges'

const PAGE_SIZE = 25
const CAUSES_MAX = 3

/** The state that the address names. A halted rollout begins with what has failed. */
const chosen = (list: List, { state }: Rollout): string =>
  route.value.query.get(list) ?? (state === 'halted' ? 'failed' : 'all')

function paramsOf(list: List, of: Rollout) {
  const state = chosen(list, of)
  const query = { state: state === 'all' ? '' : state, pageSize: PAGE_SIZE, pageToken: pageToken(`${list}Page`) }
  return { path: pathOf(of), query }
}

interface ChoiceProps {
  readonly list: List
  readonly of: Rollout
  readonly states: readonly string[]
}

const Choice = ({ list, of, states }: ChoiceProps): JSX.Element => (
  <nav class="segments" aria-label={`State of the ${list}`}>
    {['all', ...states].map((state) => (
      <Link
        key={state}
        href={hrefWith({ [list]: state, [`${list}Page`]: undefined })}
        aria-current={state === chosen(list, of) ? 'true' : undefined}
      >
        {state}
      </Link>
    ))}
  </nav>
)

export const Unreachable = ({ regions }: { readonly regions: readonly string[] }): JSX.Element | null =>
  regions.length === 0 ? null : (
    <Notice tone="warn">This list is incomplete: {regions.join(', ')} did not answer.</Notice>
  )

function noteOf({ state, error, progress, details }: Target): string {
  if (state === 'failed' || state === 'silent') return error
  return progress || (error && `had failed: ${error}`) || (details['drift'] ? `drift: ${details['drift']}` : '')
}

const TARGETS: readonly Column<Target>[] = [
  { title: 'Target', class: 'version', cell: ({ target }) => target },
  { title: 'Region', class: 'optional', cell: ({ region }) => <RegionName id={region} /> },
  { title: 'State', cell: (of) => <State of={of} /> },
  { title: 'Version', class: 'version optional', cell: ({ has }) => versionText(has) },
]
const NOTE: Column<Target> = { title: 'Note', class: 'text cause', cell: noteOf }

export function Targets({ of }: { readonly of: Rollout }): JSX.Element {
  const params = paramsOf('targets', of)
  const list = useQuery(
    (signal) => answer(api.GET('/v1/rollouts/{kind}/{name}/targets', { params, signal })),
    [params],
    EVERY_MS,
  )
  return (
    <Card
      title="Targets"
      hint="Nodes and applications, with what each has reported."
      actions={<Choice list="targets" of={of} states={['failed', 'silent', 'working']} />}
    >
      <Loaded query={list}>
        {({ targets, unreachable, nextPageToken }) => (
          <>
            <Unreachable regions={unreachable} />
            <Table
              label="Targets"
              columns={targets.some(noteOf) ? [...TARGETS, NOTE] : TARGETS}
              rows={targets}
              keyOf={({ region, target }) => `${region} ${target}`}
              empty={<Empty title="No target matches" />}
            />
            <Pager name="targetsPage" next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}

const RANGES: readonly Column<Range>[] = [
  { title: 'Range', cell: ({ rangeId }) => rangeId },
  { title: 'Region', cell: ({ region }) => <RegionName id={region} /> },
  { title: 'Role', class: 'optional', cell: ({ role }) => role },
  { title: 'State', cell: (of) => <State of={of} /> },
  {
    title: 'Shards done',
    class: 'number optional',
    cell: ({ doneShards, shards }) => `${count(doneShards)} of ${count(shards)}`,
  },
]
const CAUSE: Column<Range> = {
  title: 'Cause',
  class: 'text cause',
  cell: ({ failures }) => (
    <>
      {failures.slice(0, CAUSES_MAX).map(({ shardId, nodeId, error }) => (
        <p key={`${shardId} ${nodeId}`}>
          <span class="hint">
            Shard {shardId} on {nodeId}:
          </span>{' '}
          {error}
        </p>
      ))}
      {failures.length > CAUSES_MAX && <p class="hint">and {count(failures.length - CAUSES_MAX)} more</p>}
    </>
  ),
}

export function Ranges({ of }: { readonly of: Rollout }): JSX.Element {
  const params = paramsOf('ranges', of)
  const list = useQuery(
    (signal) => answer(api.GET('/v1/rollouts/{kind}/{name}/ranges', { params, signal })),
    [params],
    // To find the failed ones, each region looks at all its shards.
    3 * EVERY_MS,
  )
  return (
    <Card
      title="Ranges"
      hint="Each copy of a range is done when all its shards have the version."
      actions={<Choice list="ranges" of={of} states={['failed', 'pending']} />}
    >
      <Loaded query={list}>
        {({ ranges, unreachable, nextPageToken }) => (
          <>
            <Unreachable regions={unreachable} />
            <Table
              label="Ranges"
              columns={ranges.some(({ failures }) => failures.length > 0) ? [...RANGES, CAUSE] : RANGES}
              rows={ranges}
              keyOf={({ region, rangeId }) => `${region} ${rangeId}`}
              empty={<Empty title="No range matches" />}
            />
            <Pager name="rangesPage" next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
