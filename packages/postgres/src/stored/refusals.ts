// The refusals with SQLSTATE 0A000 that a database raises itself, in Meridian's triggers and functions. The proxy has a
// list of its own. An error shows its name in the detail, and a released name never changes.
//
// The texts use these terms. Global rows, such as users, belong to no tenant, and only one database, the home, commits them. A
// mixed transaction writes them together with a tenant of another region, by two-phase commit. A claimed unique value is one
// that is reserved at the home for all regions. The proxy replays a transaction by running it again in another region. A stream
// is logical replication between two regions, and a restricted tenant may be stored only in certain regions.

import { quoteText } from '../db/quoting.ts'
import { PLACEHOLDER, reasonDetail } from '../db/refusal-text.ts'
import type { RefusalText, Values } from '../db/refusal-text.ts'
import { raiseAsSql } from './uncatchable.ts'

const SPLIT = 'Write the global rows in a transaction of their own, or move the tenant to the home.'

/**
 * The refusals by name. `code`, `message` and `hint` make the error, and each `{placeholder}` is filled in when it is raised.
 * `when` and `remedy` are Markdown for the reference page, which shows the hint if there is no `remedy`. `withoutTenants`
 * replaces a message that may name a tenant in `meridian status`, which every region can read.
 */
export const STORED_REFUSALS = {
  // A transaction writes global rows, and uses a tenant that is not at the home.
  'cannot-be-mixed': {
    code: '0A000',
    when: 'The transaction writes global rows and a tenant outside the home, and cannot commit as a mixed transaction. It is `SERIALIZABLE`, a database is in synchronous mode or allows no prepared transactions, or the global table has a deferrable unique or exclusion constraint, a trigger or rule that fires on replicas, or a foreign key with a period or of a single partition.',
    message: 'meridian: this transaction writes global rows of {table} and rows of a tenant that is not at the home',
    hint: '{remedy}',
    remedy: 'Remove the obstacle that the hint names, use two transactions, or move the tenant to the home.',
  },
  'home-cannot-commit-mixed': {
    code: '0A000',
    when: 'The home cannot commit its half of a mixed transaction. It is in synchronous mode, or allows no prepared transactions.',
    message: 'meridian: the home cannot commit global rows together with a tenant of another region',
    hint: '{remedy}',
    remedy: 'Remove the obstacle that the hint names, use two transactions, or move the tenant to the home.',
  },
  'home-refused-mixed': {
    code: '0A000',
    when: 'The home has refused the global rows of a mixed transaction under `REPEATABLE READ`, whose snapshot cannot see the reason.',
    message: 'meridian: the home has refused the global rows of this transaction',
    hint: 'Run it under READ COMMITTED to see the reason.',
  },
  'tenant-write-at-home': {
    code: '0A000',
    when: 'The transaction runs at the home for its global rows, cannot be replayed, and writes a tenant of another region.',
    message: 'meridian: this transaction has gone to the home for global rows, and writes a tenant that is not there',
    hint: 'Write them in two transactions, or move the tenant to the home.',
  },
  'tenant-use-at-home': {
    code: '0A000',
    when: 'The transaction runs at the home for its global rows, and has locked a tenant of another region, read it as `SERIALIZABLE`, or read it although the home has no copy. Its commit fails.',
    message: 'meridian: this transaction writes global rows of {table} and {use}',
    hint: 'Its tenant is not at the home. Write the global rows in a transaction of their own.',
  },
  'direct-global-write': {
    code: '0A000',
    when: 'A session that bypasses the proxies writes global rows, while another region owns tenants. Its commit could not wait until that region has the rows.',
    message: 'meridian: global rows of {table} can only be written through a proxy, because other regions read them',
    hint: 'Connect through a proxy.',
    remedy:
      'Connect through a proxy. To accept that other regions may miss the write for a moment, and that a takeover may lose it, give the session an `application_name` that begins with `meridian`.',
  },
  'prepare-mixed': {
    code: '0A000',
    when: 'A transaction that has written global rows or claimed unique values outside the home ends with `PREPARE TRANSACTION`.',
    message:
      'meridian: a transaction that writes global rows or claimed unique values outside the home cannot be prepared',
    hint: 'End it with COMMIT, or move the tenant to the home.',
  },
  'mixed-too-large': {
    code: '0A000',
    when: 'The global rows that a mixed transaction changes take more than 4 MiB as JSON.',
    message: 'meridian: this transaction writes more than {size} MiB of global rows outside the home',
    hint: SPLIT,
  },
  'mixed-swaps-values': {
    code: '0A000',
    when: 'A mixed transaction swaps unique values of global rows, or gives such a row a new value in an identity column.',
    message:
      'meridian: this transaction swaps unique values or renews an identity column of global rows outside the home',
    hint: SPLIT,
  },
  'held-cursor-writes': {
    code: '0A000',
    when: 'Outside the home, a cursor `WITH HOLD` calls a function that writes global rows or claimed unique values while its transaction commits.',
    message: 'meridian: a cursor WITH HOLD cannot write {rows}',
    remedy: 'Call the function in a statement of its own, or fetch all rows before the commit.',
  },
  'claims-after-reset': {
    code: '0A000',
    when: 'A `SERIALIZABLE` transaction outside the home writes claimed unique values, runs `RESET ALL`, and writes more of them.',
    message:
      'meridian: a SERIALIZABLE transaction cannot write claimed unique values outside the home both before and after RESET ALL',
    hint: 'Reset the settings after the commit.',
  },
  'regional-use-elsewhere': {
    code: '0A000',
    when: 'The proxy has to run the transaction in another region, and it uses a local table, `NOTIFY` or an advisory lock outside a lock statement. If a function, view or trigger does that, the commit fails.',
    message: 'meridian: this transaction has to run in another region, and {use}',
    hint: 'Do that in a transaction of its own.',
  },

  // A change of one row would concern rows of other owners.
  'tenant-change': {
    code: '0A000',
    when: 'An `UPDATE` gives a row to a tenant that has another owner. A NULL tenant belongs to the home.',
    message: 'meridian: a row of {table} cannot pass from {from} to {to}, because they have different owners',
    withoutTenants: 'a row cannot pass to a tenant that has another owner',
    hint: '{remedy} Or insert a new row and delete the old one, in two transactions.',
    remedy: 'Move both tenants to one region. Or insert a new row and delete the old one, in two transactions.',
  },
  'restricted-row-to-global': {
    code: '0A000',
    when: 'An `UPDATE`, or `ON DELETE SET NULL`, takes the tenant from a row of a restricted tenant. Every region would get the row.',
    message: 'meridian: a row of {table} cannot become global, because its tenant {from} has a residency rule',
    withoutTenants: 'a row of a restricted tenant cannot become global',
    hint: 'Delete the row, and insert a new one with what every region may store.',
  },
  'global-row-to-tenant': {
    code: '0A000',
    when: 'An `UPDATE` gives a tenant to a row that had none, while tenants of other regions can refer to that row.',
    message:
      'meridian: a global row of {table} cannot pass to a tenant, because tenants of other regions can refer to it by {constraint}',
    hint: 'Insert a new row, and delete the old one.',
  },
  'global-key-change': {
    code: '0A000',
    when: 'An `UPDATE` changes the key of a global row, and a tenant table or a local table has a foreign key to it.',
    message:
      'meridian: a key of the global rows of {table} cannot change, because tenants of other regions can refer to it',
    hint: 'Insert a new row, let the tenants refer to that, and delete the old one.',
  },
  'global-period-change': {
    code: '0A000',
    when: 'The statement shortens or removes the period of a global key with `WITHOUT OVERLAPS`, and the home lacks restricted tenants that can refer to it.',
    message:
      'meridian: a period of the global rows of {table} cannot be removed or shortened, because this database lacks tenants that can refer to it',
    hint: 'Move the home to a region that has a copy of every tenant.',
  },
  'cascade-leaves-region': {
    code: '0A000',
    when: 'A global row is deleted, and its cascade in a tenant outside the home would write global rows, or a tenant of another region.',
    message: 'meridian: the cascade of this delete {action}',
    withoutTenants: 'the cascade of this delete writes global rows outside the home, or a tenant of another region',
    hint: 'Move the tenant to the home, or change the trigger or foreign key that writes them.',
  },

  // The change would not reach the other regions.
  truncate: {
    code: '0A000',
    when: 'The statement truncates a tenant table or a global table outside a migration.',
    message: 'meridian: {action} is not allowed on the sharded table {table}',
    hint: '{remedy}',
    remedy: 'Use `DELETE`.',
  },
  'schema-change-in-one-database': {
    code: '0A000',
    when: 'DDL changes a tenant table or a global table in one database that replicates, in a way that could stop its streams.',
    message:
      'meridian: this {command} changes {object} in one region only, which could stop its streams or its updates, or let the regions differ',
    hint: "Run it in all regions at once: meridian schema run {keyspace} -- COMMAND. To change each region by hand, first run: SET meridian.ddl = 'on'",
    remedy: "Use `meridian schema run`. To change each region by hand, first run `SET meridian.ddl = 'on'`.",
  },
  'replication-origin': {
    code: '0A000',
    when: 'A subscription of your own, or a session with a replication origin, writes a table that Meridian replicates. Its rows would not reach the other regions.',
    message: 'meridian: a subscription or a session with a replication origin cannot write to a replicated table',
    hint: 'Write to a local table, and copy the rows from there in a session without a replication origin.',
  },

  'handler-catches-refusal': {
    code: '0A000',
    when: 'A write was refused, and a running function could hide that. It names `assert_failure` or `plpgsql_error` in an `EXCEPTION` clause, or catches errors in another language, as with `try` or `eval`. The session ends.',
    message: 'meridian: a write was refused, and {handler} could catch that error, so the session ends',
    hint: 'Nothing more has committed. Remove that handler, or name the tenant with meridian.key, so that the transaction begins at its owner.',
  },
} as const satisfies Record<string, RefusalText>

type StoredName = keyof typeof STORED_REFUSALS

type Raise = <Name extends StoredName>(name: Name, ...values: Values<(typeof STORED_REFUSALS)[Name]>) => string

/** Returns a {@link raiseSql} with another SQL condition for whether a handler might catch the error (`uncatchable.ts`). */
export const raiseSqlWith =
  (isCaught?: string): Raise =>
  (name, ...[values]) => {
    const { code, message, hint }: RefusalText = STORED_REFUSALS[name]
    const given: Readonly<Partial<Record<string, string>>> = values ?? {}
    const textSql = (text: string): string => {
      const expressions = [...text.matchAll(PLACEHOLDER)].map(([, key = '']) => given[key])
      const template = quoteText(text.replaceAll(PLACEHOLDER, '%s'))
      // A text that is a single placeholder needs no call of `format`.
      if (template === `'%s'`) return expressions.join()
      return expressions.length === 0 ? template : `pg_catalog.format(${template}, ${expressions.join(', ')})`
    }
    const options = [`detail = '${reasonDetail(name)}'`, ...(hint === undefined ? [] : [`hint = ${textSql(hint)}`])]
    return [raiseAsSql(`'${code}'`, textSql(message), isCaught), ...options].join(',\n      ')
  }

/**
 * Returns the PL/pgSQL statement that raises a refusal, without its semicolon, so that further options can follow. Its second
 * argument has an SQL expression for each `{placeholder}` of the message and the hint.
 */
export const raiseSql: Raise = raiseSqlWith()

/**
 * Returns the PL/pgSQL statement that raises a refusal which another process has sent, if that has the name of a reason.
 *
 * @param json an SQL expression for an object with `code`, `message`, `hint` and `reason`
 */
export const raiseNamedSql = (json: string): string => `if ${json} ?& '{reason, hint}' then
      ${raiseAsSql(`${json} ->> 'code'`, `${json} ->> 'message'`)},
        detail = pg_catalog.format('${reasonDetail('%s')}', ${json} ->> 'reason'), hint = ${json} ->> 'hint';
    end if`
