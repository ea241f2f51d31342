import { counted, formatMs, GLOBAL_STREAM, refusalText } from '@meridian/topology'
import type { BackupPlace, GetStatusResponse, Operation, Problem, RegionHealth } from '@meridian/protocol'
import { printable } from '../../print/printable.ts'
import { backupPlaceJson, overdueLines } from '../backup/print-places.ts'
import { operationJson, operationLines } from '../../print/operations.ts'
import { continuesText, FACT_INDENT, healthFacts } from '../region/print.ts'
import { releaseLines } from '../upgrade/print-releases.ts'
import { rowsShown, tableLines, wrapText } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'
import { pauseJson, pauseLines } from '../outage/print-pause.ts'
import { refusedTexts } from './print-refused.ts'
import type { RefusedInRegion } from './print-refused.ts'
import { awayTexts, resilienceJson, singlePointTexts } from './print-resilience.ts'
import { fewVotersText, witnessText } from './print-voters.ts'
import type { Members, Witness } from './print-voters.ts'

const TRANSFERS_MAX = 10

/** The answer of a region, or why there is none. */
export interface RegionStatus {
  readonly region: string
  readonly displayName: string
  readonly answer:
    | (Members & {
        readonly ok: true
        readonly status: GetStatusResponse
        /** What works in the region, as it reports it; undefined when its server did not answer this. */
        readonly health: RegionHealth | undefined
      })
    | { readonly ok: false; readonly code: string; readonly message: string }
}

/** Maximum rows on a terminal; `--json` prints all. */
const NODE_ROWS_MAX = 40

type Tier = NonNullable<GetStatusResponse['global']>

/** Everything that one call of the command shows. */
export interface WorldStatus {
  readonly regions: readonly RegionStatus[]
  /** Running operations; undefined when no server answered. */
  readonly operations: readonly Operation[] | undefined
  readonly backups?: readonly BackupPlace[] | undefined
  /** One sentence for each rollout that has halted, or is unfinished. */
  readonly halts?: readonly string[] | undefined
  /** Findings about tables: those of no kind, and global ones that a region lacks. */
  readonly tables?: readonly string[] | undefined
  /** One text for each database that has no connection slot for its agent. */
  readonly lockedOut?: readonly string[] | undefined
  /** The databases that are down or were just promoted, and the agents that are down. Their regions have the same texts. */
  readonly databases?: readonly Pick<Problem, 'kind' | 'region' | 'text'>[] | undefined
  /** One text for each agent that does not know a database of its pool. */
  readonly strangers?: readonly string[] | undefined
  /** One text for each database that is forced open. */
  readonly forced?: readonly string[] | undefined
  /** The lost regions whose ranges wait for a failover by hand. */
  readonly waiting?: readonly Pick<Problem, 'region' | 'text'>[] | undefined
  /** Planned stops, as any region knows them. */
  readonly stops?: readonly Pick<Problem, 'region' | 'text'>[] | undefined
}

export function statusJson(world: WorldStatus) {
  const {
    regions,
    operations,
    backups,
    halts,
    tables,
    lockedOut = [],
    strangers,
    forced,
    waiting,
    stops,
    databases = [],
  } = world
  const refused = refusedIn(regions)
  return {
    regions: regions.map(regionJson),
    operations: operations?.map(operationJson) ?? null,
    takeoverPause: pauseJson(pauseIn(regions)),
    ...(votersIn(regions) && { voters: votersIn(regions) }),
    ...(witnessesIn(regions).length > 0 && { witnesses: witnessesIn(regions) }),
    ...(halts && { haltedRollouts: halts }),
    ...(tables && { tableFindings: tables }),
    ...(lockedOut.length > 0 && { connectionFindings: lockedOut }),
    ...(databases.length > 0 && { databases: databases.map(({ kind, region, text }) => ({ kind, region, text })) }),
    ...(refused.length > 0 && { refusedStatements: refused }),
    ...(strangers && { unknownPeers: strangers }),
    ...(forced && { forcedOpen: forced }),
    ...(waiting && { failoversNeeded: waiting.map(({ region, text }) => ({ region, text })) }),
    ...(stops && { plannedStops: stops.map(({ region, text }) => ({ region, text })) }),
    ...(backups && { backups: backups.map(backupPlaceJson) }),
  }
}

/** The refused statements of the regions that have answered, the most frequent first. */
const refusedIn = (regions: readonly RegionStatus[]): RefusedInRegion[] =>
  regions
    .flatMap(({ region, answer }) =>
      (answer.ok ? (answer.status.refused?.statements ?? []) : []).map((each) => ({ region, ...each })),
    )
    .toSorted((a, b) => b.calls - a.calls)

const votersIn = (regions: readonly RegionStatus[]): readonly string[] | undefined =>
  regions.flatMap(({ answer }) => (answer.ok && answer.voters ? [answer.voters] : []))[0]

const witnessesIn = (regions: readonly RegionStatus[]): readonly Witness[] =>
  regions.flatMap(({ answer }) => (answer.ok && answer.witnesses ? [answer.witnesses] : []))[0] ?? []

/** A region that is cut off knows only an earlier state, so the one with the latest revision of G counts. */
function pauseIn(regions: readonly RegionStatus[]): GetStatusResponse['takeoverPause'] {
  const revisionOf = ({ positions }: GetStatusResponse): bigint =>
    positions.find(({ stream }) => stream === GLOBAL_STREAM)?.position?.revision ?? 0n
  const answers = regions.flatMap(({ answer }) => (answer.ok ? [answer.status] : []))
  return answers.toSorted((a, b) => Number(revisionOf(b) - revisionOf(a)))[0]?.takeoverPause
}

function regionJson({ region, displayName, answer }: RegionStatus) {
  if (!answer.ok) {
    const { code, message } = answer
    return { region, displayName, error: { code, message }, status: null, health: null }
  }
  const { status, health } = answer
  return {
    region,
    displayName,
    error: null,
    status: {
      server: status.server,
      global: status.global ?? null,
      regional: status.regional ?? null,
      lease: status.lease ?? null,
      controller: status.controller,
      publisher: status.publisher,
      nodes: status.nodes,
      positions: status.positions.map(positionJson),
      unreadable: status.unreadable,
      failingDuties: status.failingDuties,
      membersDown: answer.membersDown ?? null,
      membersJoining: answer.membersJoining ?? null,
      ...resilienceJson(status),
      processes: status.processes,
      rangesOwned: status.rangesOwned,
      shards: status.shards,
      shardsLeaderless: status.shardsLeaderless,
      followers: status.followers.map(({ follower, life, silentMs, positions }) => ({
        follower,
        life,
        silentMs,
        positions: positions.map(positionJson),
      })),
    },
    health: health ?? null,
  }
}

function positionJson({ stream, position, ageMs }: GetStatusResponse['positions'][number]) {
  const { incarnation = 0n, revision = 0n } = position ?? {}
  return { stream, incarnation, revision, ageMs: ageMs ?? null }
}

/** @param wallMs current time, for the ages of operations */
export function statusLines(
  {
    regions,
    operations = [],
    backups = [],
    halts = [],
    tables = [],
    lockedOut = [],
    strangers = [],
    forced = [],
    waiting = [],
    stops = [],
  }: WorldStatus,
  wallMs: number,
  layout: Layout,
): string[] {
  // A region that answers names its own.
  const stopLines = ({ region, answer }: RegionStatus): string[] =>
    stops.flatMap((stop) => (answer.ok || stop.region !== region ? [] : complaintLines(stop.text, layout.width)))
  const lines = regions.flatMap((region, at) => [
    ...(at === 0 ? [] : ['']),
    ...regionLines(region, layout),
    ...stopLines(region),
  ])
  const witnesses = witnessesIn(regions).flatMap((witness) => complaintLines(witnessText(witness), layout.width))
  if (witnesses.length > 0) lines.push('', layout.paint('title', 'witnesses'), ...witnesses)
  const releases = releaseLines(
    regions.flatMap(({ answer }) => (answer.ok ? answer.status.processes : [])),
    layout,
  )
  if (releases.length > 0) lines.push('', layout.paint('title', 'versions differ'), ...releases)
  const risk = fewVotersText(votersIn(regions))
  if (risk !== undefined) lines.push('', ...wrapText(printable(risk), layout.width))
  const answers = regions.flatMap(({ answer }) => (answer.ok ? answer.status : []))
  const single = answers.flatMap(singlePointTexts).flatMap((text) => complaintLines(text, layout.width))
  if (single.length > 0) lines.push('', layout.paint('title', 'no redundancy'), ...single)
  const pause = pauseIn(regions)
  if (pause !== undefined) lines.push('', ...pauseLines(pause, layout))
  lines.push(...overdueLines(backups, wallMs, layout), ...haltedLines(halts, layout))
  for (const [title, texts] of Object.entries({
    'failover needed': waiting.map(({ region, text }) => `${region}: ${text}`),
    'forced open': forced,
    'away after a takeover or evacuation': answers.flatMap(awayTexts),
    connections: lockedOut,
    tables,
    agents: strangers,
    'refused statements': refusedTexts(refusedIn(regions)),
  })) {
    if (texts.length > 0)
      lines.push('', layout.paint('bad', title), ...texts.flatMap((text) => complaintLines(text, layout.width)))
  }
  if (operations.length === 0) return lines
  // A job that places tenants must not be lost among its thousand transfers.
  const hidden = new Set(operations.filter(({ kind }) => kind === 'transfer').slice(TRANSFERS_MAX))
  const shown = operationLines(
    operations.filter((each) => !hidden.has(each)),
    wallMs,
    layout,
  )
  if (hidden.size > 0)
    shown.push(layout.paint('faint', `and ${counted(hidden.size, 'more transfer')}: meridian ops list`))
  return [...lines, '', layout.paint('title', 'operations'), ...shown]
}

/** A halted rollout waits for a person, so it must not be lost among the operations that go on by themselves. */
function haltedLines(halts: readonly string[], { width, paint }: Layout): string[] {
  if (halts.length === 0) return []
  return [
    '',
    paint('bad', `${counted(halts.length, 'rollout')} halted`),
    ...[...halts, 'see: meridian rollout status SUBJECT'].flatMap((text) => complaintLines(text, width)),
  ]
}

function regionLines({ region, displayName, answer }: RegionStatus, layout: Layout): string[] {
  const { paint, width } = layout
  const title = wrapText(printable(displayName === '' ? region : `${region}  ${displayName}`), width).map((line) =>
    paint('title', line),
  )
  if (!answer.ok) {
    const complaint = complaintLines(`no answer, ${answer.code}: ${answer.message}`, width)
    return [...title, ...complaint.map((line) => paint('bad', line))]
  }
  const { status, health } = answer
  return [
    ...title,
    ...(health === undefined ? [] : healthFacts(health, layout)),
    ...factLines(answer, layout),
    ...nodeLines(status, layout),
    ...unreadableLines(status, layout),
    ...failingDutyLines(status, layout),
  ]
}

function failingDutyLines({ server, failingDuties }: GetStatusResponse, { width, paint }: Layout): string[] {
  return failingDuties
    .map(
      ({ duty, failingMs, reason }) =>
        `${server}: side duty "${duty}" has failed for ${formatMs(Number(failingMs))}: ${reason}`,
    )
    .flatMap((text) => complaintLines(text, width))
    .map((line) => paint('bad', line))
}

function unreadableLines({ unreadable }: GetStatusResponse, { width, paint }: Layout): string[] {
  return unreadable.flatMap(({ tier, key, reason }) =>
    complaintLines(`${tier} ${key} is ignored. ${reason}`, width).map((line) => paint('bad', line)),
  )
}

/** What a person acts on. Terms, epochs and revisions are only in the JSON. */
function factLines(
  { status, health, membersDown = [], membersJoining = [] }: Extract<RegionStatus['answer'], { ok: true }>,
  { paint, width }: Layout,
): string[] {
  const fact = (name: string, text: string, isBad = false): string[] =>
    wrapText(printable(text), width - FACT_INDENT).map(
      (line, at) => (at === 0 ? `  ${name}` : '').padEnd(FACT_INDENT) + paint(isBad ? 'bad' : 'plain', line),
    )
  const { server, controller, shardsLeaderless, followers } = status
  const leaseMs = status.lease?.remainingMs ?? 0
  const leaderless = shardsLeaderless === 0 ? '' : `, ${shardsLeaderless} without leader`
  const role =
    controller === ''
      ? 'no controller is elected'
      : controller === server
        ? 'the controller'
        : `the controller is ${controller}`
  const tiers = [tierText('global', status.global), tierText('regional', status.regional)]
  if (membersDown.length > 0) tiers.push(`down: ${membersDown.join(', ')}`)
  if (membersJoining.length > 0) tiers.push(`joining: ${membersJoining.join(', ')}`)
  return [
    ...fact(
      'owns',
      `${counted(status.rangesOwned, 'range')}, ${counted(status.shards, 'shard')}${leaderless}`,
      shardsLeaderless > 0,
    ),
    ...(health === undefined ? [] : fact('standby', standbyText(health))),
    ...fact('lease', (leaseMs > 0 ? `${formatMs(leaseMs)} left` : 'none left') + beyondLease(health), leaseMs <= 0),
    ...fact('etcd', tiers.join('; '), membersDown.length > 0 || ![status.global, status.regional].every(hasLeader)),
    ...fact('server', `${server} (${role})`, controller === ''),
    ...(followers.length === 0 ? [] : fact('routers', followersText(status))),
  ]
}

const hasLeader = (tier: Tier | undefined): boolean => tier?.error === '' && tier.leader !== ''

function tierText(name: string, tier: Tier | undefined): string {
  if (tier === undefined) return `${name}: no answer`
  if (tier.error !== '') return `${name}: no answer (${tier.error})`
  return tier.leader === '' ? `${name}: no leader` : `${name} leader ${tier.leader}`
}

/** Only reference nodes count their lag in log entries. */
function standbyText({ rangesFollowed, lagRanges, lagEntries }: RegionHealth): string {
  const lag = lagRanges === 0 ? '' : `; log entries that the copies of ${lagRanges} still lack: ${lagEntries}`
  return `for ${counted(rangesFollowed, 'range')}${lag}`
}

/** A budget or the moratorium lets a region write for longer than its lease. */
function beyondLease(health: RegionHealth | undefined): string {
  if (health === undefined || health.continuesMs === 0n || health.continuesBy === 'lease') return ''
  return `; writes go on for ${continuesText(health)}`
}

/** How many routers report here, and the one whose map is the oldest. */
function followersText({ followers }: GetStatusResponse): string {
  const ages = followers.flatMap(({ follower, silentMs, positions }) => {
    const ageMs = positions.find(({ stream }) => stream === GLOBAL_STREAM)?.ageMs
    return ageMs === undefined ? [] : [{ follower, ageMs: Number(ageMs + silentMs) }]
  })
  const [oldest] = ages.toSorted((a, b) => b.ageMs - a.ageMs)
  const count = String(followers.length)
  if (oldest === undefined) return count
  return `${count}; the oldest map, of ${oldest.follower}, was current ${formatMs(oldest.ageMs)} ago`
}

function complaintLines(text: string, width: number): string[] {
  return wrapText(printable(text), width - 4).map((line, at) => (at === 0 ? '  ' : '    ') + line)
}

function nodeLines(status: GetStatusResponse, layout: Layout): string[] {
  if (status.nodes.length === 0) return [`  ${layout.paint('bad', 'no nodes')}`]
  const rows = rowsShown(layout, NODE_ROWS_MAX)
  const isCut = status.nodes.length > rows
  const shown = isCut ? status.nodes.toSorted((a, b) => urgencyOf(b) - urgencyOf(a)).slice(0, rows) : status.nodes
  const table = tableLines(
    [
      { title: 'node', wrap: true },
      { title: 'zone', wrap: true },
      { title: 'status' },
      { title: 'leads', align: 'right' },
      { title: 'stores', align: 'right' },
      { title: 'last seen', align: 'right' },
    ],
    shown.map((node) => [
      printable(node.nodeId),
      printable(node.zone),
      {
        text: node.refusal === undefined ? printable(node.status) : 'refused',
        tone: node.status === 'up' ? 'good' : 'bad',
      },
      String(node.shardsLed),
      String(node.shardsHeld),
      `${formatMs(Number(node.silentMs))} ago`,
    ]),
    layout,
    2,
  )
  for (const { nodeId, refusal } of shown) {
    if (refusal !== undefined) table.push(...complaintLines(`${nodeId}: ${refusalText(refusal)}`, layout.width))
  }
  if (!isCut) return table
  const counts = [...Map.groupBy(status.nodes, (node) => node.status)].map(
    ([state, { length }]) => `${length} ${printable(state)}`,
  )
  return [...table, ...complaintLines(`nodes: ${counts.join(', ')}; use --json to see all`, layout.width)]
}

/** Nodes that need attention come first, and those that are gone for good last. */
const urgencyOf = ({ status }: GetStatusResponse['nodes'][number]): number =>
  status === 'decommissioned' ? 0 : status === 'up' ? 1 : 2
