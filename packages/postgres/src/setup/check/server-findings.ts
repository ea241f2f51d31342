import { PREPARED_TRANSACTIONS, RESERVED_CONNECTIONS, reserveSettingOf } from '../../db/connection-slots.ts'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { MAJOR_MIN } from '../../db/local/programs.ts'
import { otherManager, providerOf } from '../../db/providers.ts'
import type { Provider } from '../../db/providers.ts'
import { REPLICA_ROLE_EFFECT } from '../../stored/assumptions.ts'
import { GID_PREFIX } from '../../stored/mixed/protocol.ts'
import { connectionFindings, WITHOUT_CONNECTION } from './connection-findings.ts'
import { needing, refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { physicalStandbys } from './physical-standbys.ts'
import { ownerFinding, roleFindings } from './role-findings.ts'
import { standbyFindings } from './standby-findings.ts'

// The part of `meridian postgres check` about a server's version and settings. A setting's fix is ALTER SYSTEM, unless a
// managed service (provider), another tool or the command line controls it.
//
// A stream is logical replication between two regions' databases, and the agent is the process that manages a database. The
// fence is the set of triggers that admit a write only for the database's own tenants, and only while its lease lasts. A
// freeze is a short pause of writes, as for a tenant's move.

/** Limits that replication uses up. Each stream takes one of each, and two more during its initial copy. */
const CAPACITIES = [
  'max_replication_slots',
  'max_wal_senders',
  'max_logical_replication_workers',
  'max_worker_processes',
  'max_active_replication_origins',
]
/** A limit below `least` is refused, and one below `wanted` gets a warning. The fix sets it to `advised`. */
const CAPACITY = { least: 4, wanted: 32, advised: 40 }
/** Settings whose fix a person must review, because the right value depends on the disk, or on what else uses the server. */
const REVIEWED = ['max_slot_wal_keep_size', 'idle_replication_slot_timeout', 'session_replication_role']
/** The latest version that the tests have run on. */
const MAJOR_TESTED = 18
const RELOAD = 'select pg_reload_conf()'
const STANDBYS_FIRST =
  'Change and restart every physical standby first, because one with lower settings than its primary stops replaying.'

/** Finds a problem that makes all further checks of this database pointless, if there is one. */
export async function unusableServer(db: Database): Promise<Finding | undefined> {
  const major = await majorOf(db)
  if (major < MAJOR_MIN)
    return refused('version', 'server', `is PostgreSQL ${major}. Upgrade to ${MAJOR_MIN} or later.`)
  if (await value(db, 'select pg_is_in_recovery()'))
    return refused('standby', 'server', 'is a standby. Name the primary.')
  const isForeign = await value(
    db,
    `select bool_and(relname <> 'installation')
     from pg_class join pg_namespace n on n.oid = relnamespace where nspname = 'meridian'`,
  )
  if (isForeign !== true) return ownerFinding(db)
  return refused('schema-taken', 'schema meridian', 'has objects that are not ours. Move them to another schema.')
}

export async function serverFindings(db: Database): Promise<Finding[]> {
  const [provider, major] = [await providerOf(db), await majorOf(db)]
  return [
    ...versionFindings(major),
    ...(await settingFindings(db, major, provider)),
    ...(await replicaFindings(db)),
    ...(await standbyFindings(db)),
    ...(await roleFindings(db, major, provider)),
    ...(await connectionFindings(db)),
  ]
}

export function versionFindings(major: number): Finding[] {
  const message = `is PostgreSQL ${major}, and this Meridian was tested up to ${MAJOR_TESTED}. Look for a later release, or try a move and a takeover on a copy first.`
  return major > MAJOR_TESTED ? [warning('version', 'server', message)] : []
}

export const majorOf = async (db: Database): Promise<number> =>
  Math.floor(Number(await value(db, 'show server_version_num')) / 10_000)

async function settingFindings(db: Database, major: number, provider: Provider | undefined): Promise<Finding[]> {
  const all = await rows<Record<'name' | 'setting' | 'context' | 'source', string>>(
    db,
    'select name, setting, context, source from pg_settings',
  )
  const settings = new Map(all.map((each) => [each.name, each]))
  const text = (name: string): string | undefined => settings.get(name)?.setting
  const number = (name: string): number => Number(text(name))
  const manager = await otherManager(db)
  const hasStandby = (await physicalStandbys(db)).length > 0
  const found: Finding[] = []
  const change = (finding: typeof refused, name: string, to: string | number, why: string): void => {
    const { context, source } = settings.get(name) ?? {}
    const restarts = context === 'postmaster'
    const elsewhere = manager ?? (source === 'command line' ? 'It is on the command line of the server' : undefined)
    const wanted = (name === 'wal_level' && provider?.logical) || `${name} = ${to}`
    // A standby replays the WAL of any `wal_level`. It needs the other values itself: most to replay, and the rest once promoted.
    const isStandbysFirst = restarts && hasStandby && name !== 'wal_level'
    const message = [
      why,
      ...(restarts ? ['The change needs a restart.'] : []),
      ...(elsewhere === undefined ? [] : [`Set ${wanted}. ${elsewhere}.`]),
      ...(isStandbysFirst ? [STANDBYS_FIRST] : []),
    ].join(' ')
    const fix = [`alter system set ${name} = '${to}'`, ...(restarts ? [] : [RELOAD])]
    const made = needing(
      finding('setting', name, message, ...(elsewhere === undefined ? fix : [])),
      'superuser',
      ...(restarts ? (['restart'] as const) : []),
      ...(REVIEWED.includes(name) ? (['review'] as const) : []),
    )
    found.push({
      ...made,
      ...(restarts && { restartWith: wanted }),
      ...(isStandbysFirst && { fixNeeds: [...made.fixNeeds, 'standbys'] }),
    })
  }
  if (text('wal_level') !== 'logical') change(refused, 'wal_level', 'logical', 'must be logical.')
  for (const name of CAPACITIES.filter((each) => number(each) < CAPACITY.wanted)) {
    const why = `is ${number(name)}, and each other database needs up to seven while ranges are copied.`
    change(number(name) < CAPACITY.least ? refused : warning, name, CAPACITY.advised, why)
  }
  const reserve = reserveSettingOf(major)
  const lacking = RESERVED_CONNECTIONS - number(reserve)
  if (lacking > 0) {
    // The limit comes first, because a server whose reserve exceeds its limit does not start.
    const grows = `should grow with ${reserve}, so that applications keep their number of connections.`
    change(warning, 'max_connections', number('max_connections') + lacking, grows)
    const why = `is ${number(reserve)}, so applications can take the connections that the agent needs. ${WITHOUT_CONNECTION}`
    // If no fix can raise the limit, the reserve takes slots from applications, and a person must decide.
    const reviewed: typeof warning = (...given) => needing(warning(...given), 'review')
    change(
      settings.get('max_connections')?.source === 'command line' ? reviewed : warning,
      reserve,
      RESERVED_CONNECTIONS,
      why,
    )
  }
  if (number('max_sync_workers_per_subscription') === 0)
    change(refused, 'max_sync_workers_per_subscription', 2, 'is 0, so no first copy starts.')
  if (number('max_slot_wal_keep_size') < 0) {
    const why =
      'has no limit. While the agent is down, a lost standby can fill the disk. Choose a size that the disk has free. It also limits the WAL that is kept for your own slots.'
    change(warning, 'max_slot_wal_keep_size', '20GB', why)
  }
  const retryMs = number('wal_retrieve_retry_interval')
  if (retryMs > 1_000)
    change(
      warning,
      'wal_retrieve_retry_interval',
      '200ms',
      `is ${retryMs} ms. A stream may wait that long before it starts.`,
    )
  const silenceMs = number('wal_receiver_timeout')
  if (silenceMs > 0 && silenceMs < 60_000) {
    const why = `is ${silenceMs} ms. A stream begins again and again while its sender skips a large transaction of other tenants.`
    change(warning, 'wal_receiver_timeout', '60s', why)
  }
  if (number('idle_replication_slot_timeout') > 0)
    change(
      warning,
      'idle_replication_slot_timeout',
      0,
      'ends the slots of a region that is cut off. Its lost transactions cannot be listed then.',
    )
  const role = settings.get('session_replication_role')
  if (role?.setting === 'replica' && ['configuration file', 'command line'].includes(role.source))
    change(refused, role.name, 'origin', `is replica, so ${REPLICA_ROLE_EFFECT}.`)
  if (number('max_prepared_transactions') === 0) {
    const why = 'is 0, so no transaction can write global rows together with a tenant of another region.'
    change(warning, 'max_prepared_transactions', PREPARED_TRANSACTIONS, why)
  }
  const isUsers = 'select true from pg_prepared_xacts where database = current_database() and not starts_with(gid, $1)'
  if (await value(db, isUsers, [GID_PREFIX])) {
    const message =
      'is used by the application. Its prepared transactions block a freeze, and can commit after the lease.'
    found.push(warning('two-phase', 'max_prepared_transactions', message))
  }
  if (hasStandby && !text('synchronized_standby_slots')) {
    const message =
      'is not set, and the server has a physical standby. After a failover the other regions must copy everything again. ' +
      'Use PostgreSQL 17 or later, and list the slots of the standbys. Streams then wait for each of them.'
    found.push(warning('failover', 'synchronized_standby_slots', message))
  }
  return found
}

/**
 * Reports roles and databases with a stored `session_replication_role = replica`. Ordinary triggers do not fire in their
 * sessions. Meridian still refuses their writes to tenants that another database owns, but its other triggers are skipped.
 */
async function replicaFindings(db: Database): Promise<Finding[]> {
  const name = 'session_replication_role'
  const stored = await rows<{ role: string | null; sql: string }>(
    db,
    `select rolname as role, format('alter role %s%s reset ${name}', coalesce(quote_ident(rolname), 'all'), ' in database ' || quote_ident(datname)) as sql
     from pg_db_role_setting left join pg_roles r on r.oid = setrole left join pg_database d on d.oid = setdatabase
     where '${name}=replica' ilike any(setconfig) and (setdatabase = 0 or datname = current_database()) order by 1`,
  )
  return stored
    .map(({ role, sql }) =>
      (role === null ? refused : warning)(
        'setting',
        name,
        `is replica for ${role ?? 'all roles'}, so ${REPLICA_ROLE_EFFECT}.`,
        sql,
      ),
    )
    .map((found) => needing(found, 'superuser', 'review'))
}
