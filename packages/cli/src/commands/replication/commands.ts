// `meridian replication show`, `list` and `set`: how many copies of the data are wanted, where they are, and how far they lag.
// A keyspace, such as `cities`, is divided into ranges of keys. A range has an owner region, and standby regions that can take
// it over. It consists of shards. In each of these regions, a shard has replicas on nodes (the processes that store data), and
// one replica leads. A region is "silent" if it does not answer.
import type { Command } from 'commander'
import { Option } from 'commander'
import type { CallOptions, Control, Mutated } from '@meridian/client'
import {
  counted,
  keyspaceName,
  MeridianError,
  OWNERSHIP_BATCH_MAX,
  parseByteSize,
  rangeContains,
  REPLICAS_MAX,
  replicationComplaint,
  sameReplication,
  zoneId,
} from '@meridian/topology'
import type {
  Key,
  KeyspaceName,
  OperationId,
  RangeDescriptor,
  RangeId,
  RegionId,
  ReplicationPolicy,
  ZoneId,
} from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { checkRegionsKnown, DRY_RUN_NOTE, foreseen } from '../../change/dry-run.ts'
import type { Change } from '../../change/dry-run.ts'
import { globalRowsNote } from '../keyspace/global-rows.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import { missingKeyspace, unseenText, viewOf } from '../../ask/map-view.ts'
import type { RouteMap } from '../../ask/map-view.ts'
import { mutate } from '../../change/mutation.ts'
import { rangeJson, rangeLines } from '../../print/ranges.ts'
import { replicationJson, replicationLines } from './print.ts'
import { obstacleLines, syncLines } from './print-sync.ts'
import { contextOf } from '../../program/program.ts'
import { nodeShortages, replicationOf } from './view.ts'
import { silentRegions, silentText } from '../../ask/silent-regions.ts'
import { regionList, standbysOption } from '../range/standby-options.ts'
import { replicaRows } from './sync-view.ts'
import { showing, WATCH_HELP } from '../../ask/watching.ts'
import { callOptions } from '../../change/range-results.ts'
import { oneSiteWarnings } from '../../change/site-warnings.ts'

const COUNTS = Array.from({ length: REPLICAS_MAX }, (_, at) => String(at + 1))

/** A keyspace, or the range of one of its keys. */
interface Place {
  readonly keyspace: KeyspaceName
  readonly key?: Key
}

export const parsePlace = (text: string): Place =>
  text.includes('/') ? parseKeyPath(text) : { keyspace: keyspaceName(text) }

const isIn = ({ keyspace, key }: Place, range: RangeDescriptor): boolean =>
  range.keyspace === keyspace && (key === undefined || rangeContains(range, key))

export function addReplication(program: Command): void {
  const group = program.command('replication').description('Show and set standbys and replicas, and see their lag.')
  withExamples(group, 'meridian replication show cities')
  addShow(group)
  addList(group)
  addSet(group)
}

function addShow(group: Command): void {
  const command = group
    .command('show')
    .summary('Show how many replicas are wanted, and how many are there.')
    .description(
      'Shows for each range and each of its regions how many replicas are wanted, and how many there are on nodes that are ' +
        'up. Why some are missing: meridian status --region REGION',
    )
    .argument('[keyspace[/key]]', 'a keyspace, or the range of a key; default: all ranges', parsePlace)
    .option('--watch', WATCH_HELP)
    .action(async (place: Place | undefined, options: { watch?: boolean }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map', follow: options.watch ?? false })
      // The map is the client's copy of the cluster's routing information. With `follow`, it is kept current for `--watch`.
      const { map } = connection.client.router
      if (place !== undefined && map.global.ranges.list(place.keyspace).length === 0)
        throw missingKeyspace(connection.client.router, place.keyspace)
      await showing(context, options.watch ?? false, async () => {
        const { layout } = context.terminal
        const all = map.global.ranges.list(place?.keyspace).filter((range) => place === undefined || isIn(place, range))
        const silent = await silentRegions(context, connection.client)
        // A range with a `pool` (a named set of databases) is stored in PostgreSQL, and the others in the sample key-value
        // store. For the former, also fetch each replica's state, which names what keeps it from replicating.
        const pooled = all.filter(({ pool }) => pool !== undefined)
        const rows = await replicaRows(context, connection.client, pooled, silent)
        const ranges = replicationOf(map, all, silent, rows)
        return {
          json: { ranges: ranges.map(replicationJson) },
          lines: [...replicationLines(ranges, layout), ...obstacleLines(rows, layout)],
        }
      })
    })
  withExamples(command, 'meridian replication show', 'meridian replication show cities/FR --watch')
}

function addList(group: Command): void {
  const command = group
    .command('list')
    .summary('List every replica: in sync, catching up, stopped or offline.')
    .description(
      'Asks the leaders how far each replica of their shards is, also in standby regions. The lag is the number of committed ' +
        'log entries that a replica lacks, or a time for PostgreSQL. The time left is an estimate from its speed so far.',
    )
    .argument('[keyspace[/key]]', 'a keyspace, or the range of a key; default: all ranges', parsePlace)
    .option('--watch', WATCH_HELP)
    .action(async (place: Place | undefined, { watch = false }: { watch?: boolean }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map', follow: watch })
      const { client } = connection
      await showing(context, watch, async () => {
        const all = client.router.map.global.ranges.list(place?.keyspace)
        if (place !== undefined && all.length === 0) throw missingKeyspace(client.router, place.keyspace)
        const ranges = all.filter((range) => place === undefined || isIn(place, range))
        const used = new Set(ranges.flatMap(({ owner, standbys }) => [owner, ...standbys]))
        const silent = (await silentRegions(context, client)).filter((region) => used.has(region))
        const replicas = await replicaRows(context, client, ranges, silent)
        const ids = new Set(ranges.map(({ rangeId }) => rangeId))
        // `unseen` are the open ranges whose present shards this client does not know yet, because the range is changing.
        const unseen = viewOf(client.router.map, place?.keyspace).unseen.filter((id) => ids.has(id))
        const lines = replicas.length === 0 && unseen.length > 0 ? [] : syncLines(replicas, context.terminal.layout)
        return {
          json: { replicas, rangesUnknown: unseen, silent },
          lines: [...lines, ...(unseen.length === 0 ? [] : [unseenText(unseen)]), ...silent.map(silentText)],
        }
      })
    })
  withExamples(command, 'meridian replication list', 'meridian replication list cities/FR --watch')
}

interface SetOptions {
  readonly dryRun?: boolean
  readonly replicas?: string
  readonly spread?: readonly string[]
  readonly leaders?: readonly ZoneId[]
  readonly standbys?: readonly RegionId[]
  readonly replacements?: readonly RegionId[]
  /** A hidden alias of `replacements`. */
  readonly splitSize?: number
  readonly splitRequests?: number
  readonly mergeSize?: number
  readonly followDemand?: readonly RegionId[]
}

function addSet(group: Command): void {
  const command = group
    .command('set')
    .summary('Set how many replicas a shard has, and where they are.')
    .description(
      'Sets the replication policy of a keyspace, or of the range of a key. The regions apply it automatically, while ' +
        'clients write: replicas are added and removed one by one. They and their leaders move when nothing else has changed for a ' +
        'minute. What you do not name stays as it is. An even number of replicas survives no more losses than the odd one ' +
        'below it. --standbys leaves out the owner of each range.',
    )
    .argument('<keyspace[/key]>', 'a keyspace, or the range of a key', parsePlace)
    .addOption(new Option('--replicas <n>', 'replicas of each shard, in each region of the range').choices(COUNTS))
    .addOption(
      new Option(
        '--spread <label,...>',
        'labels of nodes over whose values the replicas of a shard are spread, the most important first; "default" for zone,host',
      ).argParser((text) => listed(text, 'default')),
    )
    .addOption(
      new Option('--leaders <zone,...>', 'zones for the leaders, the best first; "any" if all are equal').argParser(
        (text) => listed(text, 'any').map(zoneId),
      ),
    )
    .addOption(standbysOption())
    .addOption(
      new Option(
        '--replacements <region,...>',
        'regions that replace a standby region that is lost, the first choice first; "none" for no region',
      ).argParser(regionList),
    )
    .option('--split-size <size>', 'split larger shards, or "never"; initially 64MiB', sizeLimit)
    .option('--split-requests <n>', 'split shards with more requests per second, or "never"; initially 1000', rateLimit)
    .option('--merge-size <size>', 'merge quiet neighbours that are smaller together; initially "never"', sizeLimit)
    .option(
      '--follow-demand <region,...>',
      'regions to which a range, or a tenant of PostgreSQL, moves by itself if that is much better for its clients; initially "none"',
      regionList,
    )
    .option('--dry-run', 'only show which ranges would change')
    .action(async (place: Place, { dryRun = false, ...options }: SetOptions, self: Command) => {
      const { replicas, spread, leaders, standbys, splitSize, splitRequests, mergeSize, followDemand } = options
      const spares = options.replacements
      if (Object.keys(options).length === 0)
        throw new MeridianError(
          'INVALID_ARGUMENT',
          'nothing to set: pass an option such as --replicas; see meridian replication set --help',
        )
      const policy: ReplicationPolicy = {
        ...(replicas !== undefined && { replicas: Number(replicas) }),
        ...(spread !== undefined && { spread }),
        ...(leaders !== undefined && { leaderZones: leaders }),
        // `spares` is the stored name of `--replacements`.
        ...(spares !== undefined && { spares }),
        ...(splitSize !== undefined && { splitBytes: splitSize }),
        ...(splitRequests !== undefined && { splitRequests }),
        ...(mergeSize !== undefined && { mergeBytes: mergeSize }),
        ...(followDemand !== undefined && { demandRegions: followDemand }),
      }
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map' })
      const { control, router } = connection.client
      const call = callOptions(context)
      const all = (await control.list(place.keyspace, false, call)).ranges
      if (all.length === 0) throw new MeridianError('KEYSPACE_UNKNOWN', `there is no keyspace ${place.keyspace}`)
      const ranges = all.filter((range) => isIn(place, range))
      // The command checks its input, then changes the standbys, and then the policy. Those are separate commits, so everything
      // is checked before the first.
      checkRegionsKnown(
        router.map,
        [standbys, spares, followDemand].flatMap((each) => each ?? []),
      )
      const [complaint] = ranges.flatMap((range) => replicationComplaint({ ...range, ...policy }) ?? [])
      if (complaint !== undefined) throw new MeridianError('INVALID_ARGUMENT', `nothing was changed: ${complaint}`)
      // The wanted standbys of a range: those of `--standbys`, without the range's own owner.
      const others = ({ owner }: RangeDescriptor): RegionId[] => (standbys ?? []).filter((region) => region !== owner)
      const changed = new Map<RangeId, RangeDescriptor>()
      // Commits a change in batches that each fit one etcd transaction. In a dry run, `foreseen` only computes the result.
      // `changed` collects the new records, so that a later change builds on them.
      const change = async (
        some: readonly RangeDescriptor[],
        commandFor: (batch: readonly RangeDescriptor[]) => Change,
      ) => {
        for (let at = 0; at < some.length; at += OWNERSHIP_BATCH_MAX) {
          const batch = some.slice(at, at + OWNERSHIP_BATCH_MAX).map((range) => changed.get(range.rangeId) ?? range)
          const order = commandFor(batch)
          const after = dryRun
            ? await foreseen(connection.client, batch, order, call)
            : (await mutate(context, {}, (operation) => send(control, operation, order, call))).result.ranges
          for (const range of after) changed.set(range.rangeId, range)
        }
      }
      const { keyspace } = place
      // Gives each of these ranges the standbys that `listOf` returns for it, unless it has them already.
      const assign = (some: readonly RangeDescriptor[], listOf: (range: RangeDescriptor) => RegionId[]) =>
        change(
          some.filter((range) => (changed.get(range.rangeId) ?? range).standbys.join() !== listOf(range).join()),
          (batch) => ({
            kind: 'assign',
            keyspace,
            assignments: batch.map((range) => ({ start: range.start, owner: range.owner, standbys: listOf(range) })),
            // The server refuses the change if one of these ranges has got another owner or other bounds since it was read.
            expected: batch,
          }),
        )
      const [first, ...rest] = ranges
      // Whether standbys are being set for several ranges of a keyspace that has global rows. Only such a keyspace has that
      // note.
      const hasHome =
        standbys !== undefined &&
        first !== undefined &&
        rest.length > 0 &&
        (await globalRowsNote(connection.client, first, call)) !== undefined
      // The first range has the global rows, such as users, and its owner is the home. Every region that owns tenants needs
      // those rows, so it stays a standby of the first range (`kept`). A new standby must get the global rows before any
      // tenants, and a former one must lose them last.
      const kept = hasHome
        ? [...new Set(rest.map(({ owner }) => owner))].filter(
            (each) => each !== first.owner && !standbys.includes(each),
          )
        : []
      if (hasHome) {
        const ofHome = [...others(first), ...kept]
        const listOf = (range: RangeDescriptor): RegionId[] =>
          range.rangeId === first.rangeId ? ofHome : others(range)
        // If the change takes several commits, the first range has both its old and its new standbys until the last one.
        if (ranges.length > OWNERSHIP_BATCH_MAX)
          await assign([first], () => [...new Set([...first.standbys, ...ofHome])])
        await assign([...rest, first], listOf)
      } else if (standbys !== undefined) await assign(ranges, others)
      await change(
        ranges.filter((range) => !sameReplication(range, { ...range, ...policy })),
        (batch) => ({ kind: 'set-replication', keyspace, starts: batch.map(({ start }) => start), policy }),
      )
      const now = ranges.map((range) => changed.get(range.rangeId) ?? range)
      // Warn of regions with fewer nodes than replicas, and of ranges whose standbys all share the data center (site) of the
      // owner.
      const warnings = (replicas ?? standbys) === undefined ? [] : nodeShortages(router.map, now)
      warnings.push(...oneSiteWarnings(connection.client, now))
      if (kept.length > 0)
        warnings.push(`the first range stays in ${kept.join(', ')} too: the tenants there need its global rows`)
      context.terminal.show(
        () => ({ changed: [...changed.values()].map(rangeJson), warnings, dryRun }),
        () => {
          const count = `${changed.size} of ${counted(ranges.length, 'range')}`
          if (!dryRun) return [`${count} changed`]
          const table = changed.size === 0 ? [] : rangeLines([...changed.values()], context.terminal.layout)
          return [...table, `${count} would change`, DRY_RUN_NOTE]
        },
      )
      for (const text of warnings) context.terminal.note(`warning: ${text}`)
      if (leaders !== undefined) for (const text of emptyZoneNotes(router.map, leaders)) context.terminal.note(text)
      if (followDemand !== undefined && place.key !== undefined)
        context.terminal.note(
          'this holds for the whole range of that key. To give a tenant its own: meridian shard split',
        )
      if (changed.size === 0 || dryRun) return
      if ((splitSize ?? splitRequests ?? mergeSize ?? followDemand) !== undefined)
        context.terminal.note(`see what follows from it: meridian explain range ${place.keyspace}/KEY`)
      if ((replicas ?? spread ?? leaders ?? standbys) !== undefined)
        context.terminal.note(`see how far it is: meridian replication show ${place.keyspace} --watch`)
    })
  withExamples(
    command,
    'meridian replication set cities --replicas 5 --standbys us-east,eu-west',
    'meridian replication set cities --spread zone,rack',
    'meridian replication set cities/FR --leaders eu-west-a,eu-west-b',
    'meridian replication set cities --split-size 16MiB --merge-size 1MiB',
  )
}

/** Returns a note for each wanted zone that has no node. That is no error, because nodes may be added later. */
function emptyZoneNotes(map: RouteMap, wanted: readonly ZoneId[]): string[] {
  const nodes = [...map.global.regions.keys()].flatMap((id) => map.region(id).nodes.values())
  const zones = new Set(nodes.map(({ zone }) => zone))
  const there = [...zones].toSorted().join(', ') || 'none'
  return wanted.filter((zone) => !zones.has(zone)).map((zone) => `no node is in zone ${zone}; nodes are in ${there}`)
}

function send(control: Control, operation: OperationId, change: Change, call: CallOptions): Promise<Mutated> {
  return change.kind === 'assign'
    ? control.assign(operation, change.keyspace, change.assignments, change.expected, call)
    : control.setReplication(operation, change.keyspace, change.starts, change.policy, call)
}

/** Parses a list with commas. The word `nothing`, such as "any", stands for the empty list. */
const listed = (text: string, nothing: string): readonly string[] =>
  text === nothing ? [] : text.split(',').map((part) => part.trim())

/** Parses a size in bytes. Here and in `rateLimit`, "never" is stored as 0. */
function sizeLimit(text: string): number {
  const bytes = text === 'never' ? 0 : parseByteSize(text)
  if (bytes === undefined)
    throw new MeridianError('INVALID_ARGUMENT', `"${text}" is no size: write one such as 16MiB, or never`)
  return bytes
}

function rateLimit(text: string): number {
  if (text === 'never') return 0
  if (/^[1-9]\d{0,8}$/.test(text)) return Number(text)
  throw new MeridianError('INVALID_ARGUMENT', `"${text}" is no number of requests: write one such as 500, or never`)
}
