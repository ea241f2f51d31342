import type { JSX, TargetedSubmitEvent } from 'preact'
import { answer, api } from '../api/client.ts'
import type { Schemas } from '../api/client.ts'
import { useQuery } from '../api/use-query.ts'
import { href, hrefWith, navigate, route } from '../route.ts'
import { can } from '../state/identity.ts'
import { dateOf, sentence, timeText } from '../ui/format.ts'
import { Card, Page } from '../ui/layout.tsx'
import { Link } from '../ui/link.tsx'
import { Badge, Empty, Loaded, Notice } from '../ui/status.tsx'
import { Pager, pageToken } from '../ui/table.tsx'
import { askedRegion, headersFor, RegionChoice } from './asked-region.tsx'

const PAGE_SIZE = 25
const FILTER_CHARS_MAX = 256
/** Longer changes are folded. */
const CHANGES_CHARS_SHOWN = 200
const PERIODS = { '1': 'Last hour', '24': 'Last day', '168': 'Last week', '720': 'Last 30 days', '8784': 'Last year' }
const FILTERS = ['text', 'person', 'operation', 'range', 'hours', 'people'] as const

const given = (name: (typeof FILTERS)[number]): string => route.value.query.get(name) ?? ''
/** The history of one range goes further back than a look at the news. */
const hours = (): string => given('hours') || (given('range') === '' ? '24' : '720')

export function AuditScreen(): JSX.Element {
  return (
    <Page title="Audit" lead="Who changed what, and why.">
      {can('audit:read') ? (
        <>
          <Filters key={route.value.query.toString()} />
          <Records />
        </>
      ) : (
        <Notice title="You may not read the audit log.">Your roles lack the permission audit:read.</Notice>
      )}
    </Page>
  )
}

function Filters(): JSX.Element {
  const apply = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault()
    const form = new FormData(event.currentTarget)
    const chosen = FILTERS.map((name) => {
      const value = form.get(name)
      return [name, (typeof value === 'string' && value.trim()) || undefined] as const
    })
    navigate(hrefWith({ ...Object.fromEntries(chosen), page: undefined }))
  }
  const field = (label: string, name: 'text' | 'person' | 'operation'): JSX.Element => (
    <label class="field">
      <span>{label}</span>
      <input name={name} defaultValue={given(name)} maxLength={FILTER_CHARS_MAX} autocomplete="off" />
    </label>
  )
  return (
    <form class="card audit-filters" role="search" aria-label="Audit records" onSubmit={apply}>
      {field('Any text', 'text')}
      {field('Person', 'person')}
      {field('Operation', 'operation')}
      <label class="field">
        <span>Range id</span>
        <input name="range" defaultValue={given('range')} inputMode="numeric" pattern="[0-9]{1,9}" autocomplete="off" />
      </label>
      <label class="field">
        <span>Period</span>
        <select name="hours">
          {Object.entries({ [hours()]: `Last ${hours()} hours`, ...PERIODS }).map(([value, name]) => (
            <option key={value} value={value} selected={value === hours()}>
              {name}
            </option>
          ))}
        </select>
      </label>
      <footer class="actions">
        <label class="inline">
          <input type="checkbox" name="people" value="only" defaultChecked={given('people') !== ''} />
          Only what people asked for
        </label>
        {FILTERS.some((name) => given(name) !== '') && (
          <Link class="button quiet" href={href(['audit'], { region: route.value.query.get('region') ?? undefined })}>
            Clear
          </Link>
        )}
        <button type="submit" class="button primary">
          Search
        </button>
      </footer>
    </form>
  )
}

function Records(): JSX.Element {
  const region = askedRegion()
  const query = {
    text: given('text'),
    person: given('person'),
    operation: given('operation'),
    rangeId: Number(given('range')),
    peopleOnly: given('people') !== '',
    hours: Number(hours()),
    pageSize: PAGE_SIZE,
    pageToken: pageToken(),
  }
  // Not polled: each call reads the files of the whole period.
  const state = useQuery(
    (signal) => answer(api.GET('/v1/views/audit', { params: { query }, headers: headersFor(region), signal })),
    [region, query],
  )
  const actions = (
    <>
      <RegionChoice label="Region of the log" />
      <button type="button" class="button small" onClick={state.reload}>
        Refresh
      </button>
    </>
  )
  return (
    <Card title="Records" hint={`Of the global tier and of ${region}, the newest first.`} actions={actions}>
      <Loaded query={state}>
        {({ records, gaps, nextPageToken }) => (
          <>
            {gaps.map((gap) => (
              <Notice key={gap} tone="warn">
                {sentence(gap)}
              </Notice>
            ))}
            {records.length === 0 ? (
              <Empty title="No records">Try a longer period, or fewer filters.</Empty>
            ) : (
              <ol class="audit-records">
                {records.map((record) => (
                  <Entry key={`${record.store} ${record.revision} ${record.wallMs}`} record={record} />
                ))}
              </ol>
            )}
            <Pager next={nextPageToken} />
          </>
        )}
      </Loaded>
    </Card>
  )
}

function Entry({ record }: { readonly record: Schemas['AuditSummary'] }): JSX.Element {
  const { wallMs, store, by, role, server, call, operation, changes, why } = record
  const date = dateOf(wallMs)
  return (
    <li>
      <p class="hint audit-when">
        <time dateTime={date.toISOString()}>{timeText(date)}</time> <Badge>{store}</Badge>
      </p>
      <div class="audit-what">
        <p>
          {by === undefined ? (
            <span class="hint">{server}, by itself</span>
          ) : (
            <strong>
              <Link href={hrefWith({ person: by, page: undefined })}>{by}</Link>
            </strong>
          )}{' '}
          {role && <span class="hint">as {role} </span>}
          {call && <code>{call}</code>}
        </p>
        {why && <q>{why}</q>}
        {changes.length > CHANGES_CHARS_SHOWN ? (
          <details class="hint">
            <summary>{changes.slice(0, CHANGES_CHARS_SHOWN / 2)}…</summary>
            {changes}
          </details>
        ) : (
          <p class="hint">{changes}</p>
        )}
      </div>
      {operation && (
        <Link class="audit-operation" href={hrefWith({ operation, page: undefined })} title="Only this operation">
          <code>{operation}</code>
        </Link>
      )}
    </li>
  )
}
