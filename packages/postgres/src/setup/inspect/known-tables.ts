import type { Relation } from '../catalog.ts'
import { snakeCase } from './schema-graph.ts'

// Recognizes common kinds of tables by the names that frameworks and applications give them. `meridian postgres inspect`
// and `meridian schema run` use these guesses to decide how a table is distributed over the regions. Names are matched in
// snake case.

/** The tables in which migration tools record what they have applied. */
const HISTORY = new RegExp(
  '^(_*(schema|data|django|prisma|drizzle|sqlx|diesel_schema|gorp|knex|kysely|mikro_orm|seaql)_migrations?(_lock)?|(pg)?migrations|' +
    'ar_internal_metadata|alembic_version|goose_db_version|flyway_schema_history|databasechangelog(lock)?|schema_version|' +
    'sequelize_meta|__efmigrations_history|typeorm_metadata|atlas_schema_revisions|doctrine_migration_versions)$',
)
const QUEUE_LIBRARY =
  /^(solid_(queue|cache|cable)_|good_job|delayed_jobs$|que_|oban_|river_|procrastinate_|django_q_|celery_|qrtz_)/
const QUEUE_SCHEMA = /^(pgboss|graphile_worker|pgmq|hangfire|procrastinate)$/
const CACHE = /(^|_)(caches?(_(entries|items|locks|table))?|queues?(_(items|entries|jobs))?)$/
const JOBS = /(^|_)(jobs?|tasks?|outbox|queue)$/
const JOB_COLUMN = /^(attempts?|max_attempts|retries|retried|retry_count|queue|queue_name|run_at|locked_at|locked_by)$/
const LOGIN = /(^|_)(users?|sessions?|tokens?|keys?|identities|credentials)$/
const USERS = /(^|_)users?$/
const FILES_OR_RECORDS =
  /(^|_)(attachment|blob|upload|file|document|media|image|audit|log|version|revision|histor(y|ie)|activit(y|ie)|event|comment|note|message|notification)s?(_|$)/
const REFERENCE_DATA =
  /^(countr(y|ies)|currenc(y|ies)|(language|locale|time_?zone|continent)s?|django_content_type|auth_permission)$/
const TENANTS =
  /(^|_)(tenant|organi[sz]ation|org|account|company|companie|team|workspace|project|(web)?site|shop|store)s?$/

export const isHistory = ({ name }: Pick<Relation, 'name'>): boolean => HISTORY.test(snakeCase(name))

/** Whether a migration history's name is so general that an application may use it for a table of its own. */
export const hasPlainHistoryName = ({ name }: Relation): boolean => /^(data_)?migrations?$/.test(snakeCase(name))

export const isOfQueueLibrary = ({ schema, name }: Relation): boolean =>
  QUEUE_SCHEMA.test(schema) || QUEUE_LIBRARY.test(snakeCase(name))

/** Whether the table seems to be a job queue. A table `jobs` may also list vacancies, so its columns count too. */
export const isJobQueue = ({ name, columns }: Relation): boolean =>
  JOBS.test(snakeCase(name)) && columns.some((column) => JOB_COLUMN.test(snakeCase(column.name)))

export const mayBeQueue = ({ name }: Relation): boolean =>
  JOBS.test(snakeCase(name)) || /(^|_)e?mails?$/.test(snakeCase(name))

export const isQueueOrCache = (table: Relation): boolean => CACHE.test(snakeCase(table.name)) || isJobQueue(table)

/** Whether the name suggests attachments, logs or the like. Such rows are mostly about other rows, often without a foreign key. */
export const holdsFilesOrRecords = ({ name }: Relation): boolean => FILES_OR_RECORDS.test(snakeCase(name))

/** Whether the table seems to hold reference data, such as countries, which belongs to no tenant or person. */
export const isReferenceData = ({ name }: Relation): boolean => REFERENCE_DATA.test(snakeCase(name))

/** The column that can refer to a row of any table, as `record_id` beside `record_type`. */
export function polymorphicColumn(columns: readonly string[]): string | undefined {
  const names = new Set(columns.map((name) => snakeCase(name)))
  return columns.find((name) => {
    const [, stem] = /^(.+)_(?:(?:uu)?id|pk)$/.exec(snakeCase(name)) ?? []
    const types = [`${stem}_type`, `${stem}_table`, `${stem}_class`, 'content_type_id', 'table_name']
    return stem !== undefined && stem !== 'content_type' && types.some((each) => names.has(each))
  })
}

/** Whether the table seems to serve logins. Applications read such a table before they know the tenant. */
export const isForLogins = ({ name }: Relation): boolean => LOGIN.test(snakeCase(name))

/** Whether the table seems to hold login sessions. A table `sessions` may also list talks or visits, so its columns count too. */
export const isLoginSessions = ({ name, columns }: Relation): boolean =>
  /(^|_)sessions?$/.test(snakeCase(name)) &&
  columns.some((column) => /(^|_)(secret|token|session_(key|data)|payload)(_|$)/.test(snakeCase(column.name)))

/** Whether the table seems to hold user accounts. `team_users` with a column `user_id` does not: it lists members. */
export const isUsers = ({ name, columns }: Relation): boolean =>
  USERS.test(snakeCase(name)) &&
  (/^users?$/i.test(name) || !columns.some((column) => snakeCase(column.name) === 'user_id'))

export const soundsLikeTenants = (name: string): boolean => TENANTS.test(snakeCase(name).replace(/_?id$/, ''))
