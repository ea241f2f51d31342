import type { JSX } from 'preact'
import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { manualHref } from '../../route.ts'
import { count, counted, dateOf, duration, sentence, timeText } from '../../ui/format.ts'
import { Stat, Stats } from '../../ui/layout.tsx'
import { Link } from '../../ui/link.tsx'
import { Badge, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import type { Column } from '../../ui/table.tsx'
import { tenantText } from '../../ui/tenant-text.ts'
import { Ago } from '../../ui/time.tsx'
import { TenantLink, UNKNOWN } from '../tenants/tenant-parts.tsx'
import { brokenText, hitOf, stoppedText } from './outage-words.ts'
import type { Hit, Report } from './outage-words.ts'

export type OutageName = Pick<Schemas['Outage'], 'keyspace' | 'region' | 'term'>

export const OUTAGE_EVERY_MS = 4000

export const getOutage = (
  { keyspace, region, term }: OutageName,
  query: { readonly only?: string; readonly pageSize: number; readonly pageToken?: string },
  signal: AbortSignal,
): Promise<Report> =>
  answer(
    api.GET('/v1/keyspaces/{keyspace}/outages/{region}', {
      params: { path: { keyspace, region }, query: { term, ...query } },
      signal,
    }),
  )

/** The first pages of all tenants that were hit, and of those that cannot write. */
export interface Summary {
  readonly all: Report
  readonly stopped: Report
}

export async function getSummary(name: OutageName, signal: AbortSignal): Promise<Summary> {
  const all = await getOutage(name, { pageSize: 100 }, signal)
  const isWhole = all.nextPageToken === '' || all.outage?.ongoing === false
  return { all, stopped: isWhole ? all : await getOutage(name, { only: 'stopped', pageSize: 100 }, signal) }
}

/** The four questions of the person on call. */
export function Answers({ of: { all, stopped } }: { readonly of: Summary }): JSX.Element {
  const { outage, lostTransactions, lostUnknown, rangesTaken, longestPauseMs } = all
  const sinceWallMs = outage?.sinceWallMs ?? 0
  const [who, rules] = [stoppedText(stopped), brokenText(all)]
  const pause = `longest pause ${longestPauseMs === undefined ? 'not known' : duration(longestPauseMs)}`
  // While somebody waits, the longest pause is that wait, and says nothing about the takeovers.
  const whoHint =
    who.tone === 'bad'
      ? rangesTaken > 0 && `standbys took over ${counted(rangesTaken, 'other range')}`
      : `${counted(rangesTaken, 'range')} taken over; ${pause}`
  const lostHint = lostTransactions ? 'the old owner lists them: meridian quarantine list' : sentence(lostUnknown)
  return (
    <>
      <Stats>
        <Stat label="Cannot write" tone={who.tone} hint={whoHint}>
          {who.text}
        </Stat>
        <Stat label="Began" hint={timeText(dateOf(sinceWallMs))}>
          <Ago time={sinceWallMs} />
        </Stat>
        <Stat
          label="Lost transactions"
          tone={lostTransactions === undefined ? 'warn' : lostTransactions > 0 ? 'bad' : undefined}
          hint={lostTransactions !== 0 && lostHint}
        >
          {lostTransactions === undefined ? 'not known' : lostTransactions === 0 ? 'none' : count(lostTransactions)}
        </Stat>
        <Stat label="Broken residency rules" tone={rules.tone} hint={rules.hint}>
          {rules.text}
        </Stat>
      </Stats>
      {all.gaps.length > 0 && (
        <Notice tone="warn" title="Tenants may be missing.">
          {all.gaps.map(sentence).join(' ')}
        </Notice>
      )}
    </>
  )
}

export function WhatToDo({ outage }: { readonly outage: Schemas['Outage'] }): JSX.Element {
  const section = outage.rangesStopped > 0 ? 'when-no-automatic-failover-happens' : 'failback'
  return <Link href={manualHref(`operating/failover.md#${section}`)}>What to do</Link>
}

function State({ hit: { state, owner, mayWrite } }: { readonly hit: Hit }): JSX.Element {
  if (mayWrite === true) return <Badge tone="warn">may still write</Badge>
  if (state === 'stopped') return <Badge tone="bad">cannot write</Badge>
  if (state !== 'taken-over' && state !== 'resumed') return <Badge tone="warn">not known</Badge>
  return (
    <span>
      {state === 'resumed' ? 'waited for' : 'taken over by'} {owner}
    </span>
  )
}

function Who({ keyspace, hit }: { readonly keyspace: string; readonly hit: Hit }): JSX.Element {
  if (hit.isHome) return <strong>Global tables</strong>
  if (!hit.wholeRange) return <TenantLink keyspace={keyspace} tenant={hit.tenant} />
  return <span title={`from ${tenantText(hit.tenant) || 'its start'}`}>All of range {hit.rangeId}</span>
}

export function HitTable({
  keyspace,
  rows,
}: {
  readonly keyspace: string
  readonly rows: readonly Hit[]
}): JSX.Element {
  const columns: Column<Hit>[] = [
    { title: 'Tenant', class: 'hit-tenant', cell: (hit) => <Who keyspace={keyspace} hit={hit} /> },
    {
      title: 'State, and why',
      class: 'text',
      cell: (hit) => (
        <>
          <State hit={hit} /> {hit.why && <span class="hint">{sentence(hit.why)}</span>}{' '}
          {hit.brokenRule && <p class="toned bad">{sentence(hit.brokenRule)}</p>}
        </>
      ),
    },
    {
      title: 'Pause',
      class: 'number optional',
      cell: ({ pauseMs, state, mayWrite }) => {
        if (pauseMs === undefined) return UNKNOWN
        if (state !== 'stopped') return duration(pauseMs)
        return `${mayWrite === true ? 'up to' : 'at least'} ${duration(pauseMs)} so far`
      },
    },
    {
      title: 'Lost',
      class: 'number',
      cell: ({ lostTransactions }) => (lostTransactions === undefined ? UNKNOWN : count(lostTransactions)),
    },
  ]
  return (
    <Table
      label="Tenants that were hit"
      columns={columns}
      rows={rows}
      keyOf={({ isHome, tenant }) => (isHome ? '' : `/${tenant}`)}
    />
  )
}

/** The worst first. */
export function worstOf({ all, stopped }: Summary): Hit[] {
  const isStopped = ({ state }: Hit): boolean => state === 'stopped'
  const rank = (hit: Hit): number =>
    [
      hit.isHome && isStopped(hit),
      hit.brokenRule !== '',
      isStopped(hit),
      hit.state === 'unknown',
      hit.isHome,
      hit.lostTransactions,
      true,
    ].findIndex(Boolean)
  return [...hitOf(stopped).filter(isStopped), ...hitOf(all).filter((hit) => !isStopped(hit))].toSorted(
    (a, b) => rank(a) - rank(b),
  )
}
