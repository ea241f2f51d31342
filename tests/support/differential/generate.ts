import { seededRandom } from '@meridian/testkit'
import type { SeededRandom } from '@meridian/testkit'
import type { Limit } from './limits.ts'
import { FORMS } from './story.ts'
import type { Form, Statement, Step, Story, Work } from './story.ts'
import { SLEEP, TENANTS } from './world.ts'

/** The tenant that the database has for a session or transaction, whatever the proxy believes. */
const SET_TENANT = `nullif(current_setting('meridian.key', true), '')::bigint`
const SETTINGS =
  `select coalesce(current_setting('app.who', true), ''), current_setting('timezone'), current_setting('work_mem'),
  current_setting('transaction_isolation'), ${SET_TENANT}`.replace('\n ', '')
export const PIPELINES: readonly Form[] = ['one query', 'pipelined queries', 'one sync', 'flushed', 'pipelined syncs']

/** What one query string with several transactions may meet, because it runs in one database. */
const OF_ONE_TEXT: readonly Limit[] = ['text after commit', 'unclear tenant', 'two owners', 'no replay']

/** `named`: it has a tenant in its login. `pool`: it names tenants as it goes. `unchanged`: it never names one. */
type Style = 'named' | 'pool' | 'unchanged'

export interface Size {
  readonly works: number
  readonly moves: number
  /** The choice of lags. Beyond 3 s the proxy's waits run out. */
  readonly lagsMs: readonly number[]
}

/** @param oids numbers that are the OIDs of types in some database */
export function storyOf(seed: number, size: Size, oids: readonly number[]): Story {
  const random = seededRandom(seed)
  const styles = [
    random.pick(['named', 'pool', 'pool'] as const),
    random.pick(['unchanged', 'unchanged', 'pool'] as const),
  ]
  const region = random.pick(['us', 'eu'] as const)
  const logins = styles.map((style) => (style === 'named' ? random.pick(TENANTS) : undefined))
  const steps: Step[] = Array.from({ length: size.works }, () => {
    const session = random.int(styles.length)
    return { kind: 'work', session, ...new Author(random, styles[session] ?? 'pool', oids).work() }
  })
  return { region, logins, steps: disturbed(random, steps, size) }
}

/** Returns the steps with moves and lags at random places. */
export function disturbed(random: SeededRandom, given: readonly Step[], size: Size): Step[] {
  const steps = [...given]
  for (let left = size.moves; left > 0; left--) {
    const [at, what] = [random.int(steps.length), random.pick(['tenant', 'tenant', 'home'] as const)]
    const step = steps[at]
    if (step?.kind !== 'work' || random.int(2) === 0) steps.splice(at, 0, { kind: 'move', what })
    else steps[at] = { ...step, move: { at: random.int(step.statements.length), what, isAwaited: random.int(2) === 0 } }
  }
  for (const ms of size.lagsMs)
    steps.splice(random.int(steps.length), 0, { kind: 'lag', region: random.pick(['us', 'eu'] as const), ms })
  return steps
}

export const plain = (sql: string, ...values: NonNullable<Statement['values']>): Statement => ({ sql, values })
const optional = (statement: Statement): Statement => ({ ...statement, isOptional: true })

/** Writes one piece of work, which begins and ends outside a transaction. */
class Author {
  readonly #random: SeededRandom
  readonly #style: Style
  readonly #oids: readonly number[]
  #form: Form
  readonly #mayBeRefused: Limit[] = []

  constructor(random: SeededRandom, style: Style, oids: readonly number[]) {
    this.#random = random
    this.#style = style
    this.#oids = oids
    this.#form = random.pick(FORMS)
  }

  work(): Pick<Work, 'form' | 'statements' | 'mayBeRefused'> {
    const tenants = (): Statement[] => this.#transaction('tenant')
    const globals = (): Statement[] => this.#transaction('global')
    const common = [tenants, tenants, tenants, tenants, globals, globals, () => this.#setting(), () => this.#several()]
    const rare =
      this.#style === 'unchanged'
        ? [() => this.#open(), () => this.#job(), () => this.#lastId()]
        : [
            () => this.#sessionTenant(),
            () => this.#sessionTenant(),
            () => this.#chain(),
            () => this.#handOver(),
            () => this.#lastId(),
          ]
    const statements = this.#random.pick([...common, ...rare])()
    return { form: this.#form, statements, mayBeRefused: this.#mayBeRefused }
  }

  #may(chance: number): boolean {
    return this.#random.next() < chance
  }

  /** Decides whether to do something that may meet these limits. */
  #dares(chance: number, ...limits: Limit[]): boolean {
    const does = this.#may(chance)
    if (does) this.#mayBeRefused.push(...limits)
    return does
  }

  /** Each statement gets a batch of its own. */
  #apart(): void {
    if (['one query', 'one sync', 'flushed'].includes(this.#form)) this.#form = 'pipelined syncs'
  }

  #setting(): Statement[] {
    const n = this.#random.int(9)
    this.#apart()
    const change = this.#random.pick([
      plain(`set app.who = 'u${n}'`),
      plain(`select set_config('app.who', $1, false)`, `c${n}`),
      plain(`set timezone = '${this.#random.pick(['UTC', 'Asia/Tokyo'])}'`),
      plain(`set work_mem = ${100 + n}`),
      plain('set session characteristics as transaction isolation level repeatable read'),
      ...['reset timezone', 'reset app.who', 'reset all', 'discard all', 'deallocate all'].map((sql) => plain(sql)),
    ])
    return [change, optional(plain(SETTINGS))]
  }

  #sessionTenant(): Statement[] {
    const tenant = this.#random.pick(TENANTS)
    this.#apart()
    const change = this.#random.pick([
      plain(`set meridian.key = '${tenant}'`),
      plain(`select set_config('meridian.key', $1, false)`, tenant),
      plain('reset meridian.key'),
    ])
    return [change, optional(this.#read(SET_TENANT, true))]
  }

  /** Two transactions that may share a pipeline. */
  #several(): Statement[] {
    const statements = [0, 1].flatMap(() => this.#transaction(this.#random.pick(['tenant', 'global'] as const), true))
    if (this.#form === 'one query') this.#dares(1, ...OF_ONE_TEXT)
    return statements
  }

  /** The tenant of a transaction ends in another way than usual, or is named in one. */
  #chain(): Statement[] {
    const tenant = this.#random.pick(TENANTS)
    const name = `set local meridian.key = ${tenant}`
    const start = this.#random.pick([
      ['begin', name, 'commit and chain'],
      ['begin', name, 'rollback and chain'],
      ['begin', name, 'commit; begin'],
      ['begin', 'savepoint a', name, 'rollback to a'],
      ['begin', 'savepoint a', name, 'release a'],
      ['begin', 'commit and chain', name],
      ['begin', `select set_tenant(${tenant})`],
      ['begin', `select set_config(k, v, true) from (values ('meridian.key', '${tenant}')) s (k, v)`],
    ])
    if (start.includes('commit; begin')) this.#form = 'one query'
    if (this.#form === 'one query') this.#dares(1, ...OF_ONE_TEXT)
    const rest = this.#may(0.3) ? [this.#writeGlobal()] : [this.#read(SET_TENANT, true), this.#write(SET_TENANT)]
    return [...start.flatMap((sql) => sql.split('; ')).map((sql) => plain(sql)), ...rest.map(optional), plain('commit')]
  }

  /** A pool gives the session to another client. */
  #handOver(): Statement[] {
    const request = (sql: string): Statement[] =>
      ['begin', `set local meridian.key = ${this.#random.pick(TENANTS)}`, sql, 'commit'].map((each) => plain(each))
    this.#apart()
    return [
      ...request(`select sign_in('ada')`),
      plain(this.#random.pick(['discard all', 'reset all'])),
      ...request(`select coalesce(current_setting('app.person', true), '')`),
    ]
  }

  #lastId(): Statement[] {
    this.#dares(1, 'last id', ...(this.#form === 'one query' ? OF_ONE_TEXT : []))
    const pay = (): Statement[] => {
      const tenant = this.#random.pick(TENANTS)
      const insert = plain(
        `insert into payments (tenant, amount) values ($1, $2) returning 'id ' || id`,
        tenant,
        this.#amount(),
      )
      const name = this.#style === 'unchanged' ? [] : [plain(`set local meridian.key = ${tenant}`)]
      return [plain('begin'), ...name, insert, plain('commit')]
    }
    return [
      ...pay(),
      ...pay(),
      plain(`select 'id ' || ${this.#random.pick(['lastval()', `currval('payments_id_seq')`])}`),
    ]
  }

  /** Reads that no tenant confines, after a write. */
  #open(): Statement[] {
    const tenant = this.#random.pick(TENANTS)
    const read = this.#random.pick([
      plain('select tenant, sum(balance) from accounts group by 1 order by 1'),
      plain('select tenant, id, balance from accounts where tenant in (1, 11, 21) and id = $1 order by 1', this.#row()),
      plain('select count(*), sum(amount) from payments'),
    ])
    if (this.#dares(0.3, 'old snapshot')) return [plain('begin'), optional(this.#write(tenant)), read, plain('commit')]
    this.#apart()
    return [optional(this.#write(tenant)), read]
  }

  /** A local table, with rows that may be in another region. */
  #job(): Statement[] {
    const job = this.#may(0.6)
      ? plain('insert into jobs values ($1)', this.#amount())
      : plain('delete from jobs where n = (select min(n) from jobs)')
    const more = this.#dares(0.6, 'local table')
      ? [this.#may(0.5) ? this.#writeGlobal() : this.#write(this.#random.pick(TENANTS))]
      : []
    return [plain('begin'), ...(this.#may(0.5) ? [job, ...more] : [...more, job]), plain('commit')]
  }

  #transaction(kind: 'tenant' | 'global', isBlock = this.#may(0.7)): Statement[] {
    const random = this.#random
    const namings = ['session', 'comment', ...(isBlock ? ['set local', 'set local', 'set_config'] : [])]
    const naming = this.#style === 'unchanged' ? 'none' : random.pick(namings)
    const named = random.pick(TENANTS)
    const tenant = naming === 'session' ? SET_TENANT : named
    const isMixed = kind === 'global' && isBlock && this.#may(0.1)
    // At the home, it may be unable to read a tenant that it has not named.
    const mayLackTenant = naming === 'none' || (naming === 'session' && this.#style === 'pool')
    const readsTenant = kind === 'tenant' || !isBlock || !mayLackTenant || this.#dares(0.5, 'old snapshot')
    const write = (): Statement =>
      kind === 'tenant' || (isMixed && this.#may(0.5)) ? this.#write(tenant) : this.#writeGlobal()
    const users = plain('select id, name, logins from users order by id')
    const read = (): Statement => (readsTenant ? this.#read(tenant, kind === 'tenant' && naming !== 'none') : users)
    const any = (): Statement => {
      const statement = random.pick([write, write, write, read, read, () => users, () => plain(SETTINGS)])()
      const lead = this.#may(0.15) ? random.pick(['-- name: Work :exec\n', '/* action=work */ ']) : ''
      return optional({ ...statement, sql: lead + statement.sql })
    }
    const body = Array.from({ length: isBlock ? 1 + random.int(4) : 1 }, any)
    const [first = users] = body
    if (naming === 'comment') body[0] = { ...first, sql: this.#commented(first.sql, named), isOptional: false }
    if (!isBlock) return body
    const insert = (...statements: Statement[]): unknown => body.splice(1 + random.int(body.length), 0, ...statements)
    if (kind === 'tenant' && tenant === named && this.#may(0.15))
      insert(
        optional(plain('select balance from accounts where tenant = $1 and id = $2 for update', named, this.#row())),
      )
    if (this.#may(0.15))
      insert(optional(plain(random.pick([`set app.who = 't${this.#row()}'`, 'set local work_mem = 200']))))
    if (this.#may(0.25)) {
      // A transaction with a canceled statement is not replayed.
      const failure = this.#may(0.4) ? [optional(plain(this.#dares(0.3, 'no replay') ? SLEEP : 'select 1 / 0'))] : []
      insert(
        plain('savepoint s'),
        any(),
        ...failure,
        plain(failure.length > 0 || this.#may(0.5) ? 'rollback to s' : 'release s'),
      )
    }
    if (this.#may(0.08)) body.push(optional(plain(random.pick([SLEEP, 'select 1 / 0']))))
    const head = [
      ...(this.#may(0.15) ? [optional(users)] : []),
      ...(this.#may(0.15) ? [optional(plain(`set local statement_timeout = '90s'`))] : []),
      ...(naming === 'set local' ? [plain(`set local meridian.key = '${named}'`)] : []),
      ...(naming === 'set_config'
        ? [plain(`select set_config('meridian.key', $1::bigint::text, true)`, BigInt(named))]
        : []),
    ]
    const begin = random.pick(['BEGIN', 'begin', 'start transaction', 'begin isolation level repeatable read'])
    return [plain(begin), ...head, ...body, plain(this.#may(0.15) ? 'ROLLBACK' : 'COMMIT')]
  }

  #commented(sql: string, tenant: number): string {
    const comment = this.#dares(0.15, 'unclear tenant')
      ? this.#random.pick([`/*application:My Shop,meridian.key:${tenant}*/`, `/*job:,meridian.key:${tenant}*/`])
      : this.#random.pick([
          `/* app='x',meridian.key='${tenant}' */`,
          `/*meridian.key:${tenant}*/`,
          `-- meridian.key=${tenant}\n`,
        ])
    return this.#may(0.5) ? `${comment} ${sql}` : `${sql} ${comment}`
  }

  /** @param tenant or an expression for it */
  #read(tenant: number | string, isAtOwner: boolean): Statement {
    const extra = this.#random.pick([this.#decoy(), this.#decoy(), 'array[feeling], row(id, feeling)'])
    const [who, ...values] = typeof tenant === 'number' ? ['$1', tenant] : [tenant]
    const sql = `select id, balance, ${isAtOwner ? 'OWNS(tenant), ' : ''}${extra} from accounts where tenant = ${who} order by id`
    return plain(sql, ...values)
  }

  #write(tenant: number | string): Statement {
    const [who, ...named] = typeof tenant === 'number' ? ['$3', tenant] : [tenant]
    const row = `where tenant = ${who} and id = $2`
    const add = `update accounts set balance = balance + $1 ${row}`
    const [amount, id] = [this.#amount(), this.#row()]
    return this.#random.pick([
      plain(add, amount, id, ...named),
      plain(`${add} returning balance, feeling`, amount, id, ...named),
      plain(
        `with changed as (update accounts set balance = $1 ${row} returning balance) select balance, 'pg_type' from changed`,
        this.#random.pick(this.#oids),
        id,
        ...named,
      ),
      ...named.map((each) => plain('insert into payments (tenant, amount) values ($1, $2)', each, amount)),
      ...named.map((each) => plain('delete from payments where tenant = $1 and amount < $2', each, amount)),
    ])
  }

  #writeGlobal(): Statement {
    return this.#random.pick([
      plain('update users set logins = logins + $1 where id = $2', this.#amount(), this.#row()),
      plain('update users set logins = logins + 1 where id = $1 returning logins', this.#row()),
      plain(
        'insert into users as u values ($1, null, 1) on conflict (id) do update set logins = u.logins + 1',
        1 + this.#row(),
      ),
      plain(
        `with c as (update users set name = (${this.#decoy()})::text where id = $1 returning name) select * from c`,
        this.#row(),
      ),
    ])
  }

  /** An expression whose text looks as if it did something to the session. */
  #decoy(): string {
    const other = this.#random.pick(TENANTS)
    // The proxy refuses a comment that has the name of the setting, and is no list of pairs.
    if (this.#dares(0.02, 'unclear tenant'))
      return this.#random.pick([`1 -- meridian.key=${other} or so\n`, `1 /* a /* meridian.key=${other} */ */`])
    const said = this.#random.pick([
      `/* meridian.key=${other} */`,
      `; SET LOCAL meridian.key = ${other}; --`,
      `; reset all; commit; select from pg_type`,
    ])
    // The analyzer does not read it, so the statement counts as confined to no tenant.
    if (this.#dares(0.03, 'old snapshot')) return `'a'\n'${said}'`
    return this.#random.pick([
      `'it''s ${said}'`,
      `E'\\'${said}'`,
      `'\\' || '${said}'`,
      `$a$ $$ ' ${said}$a$`,
      `(select 1 as "'${said}")`,
      `1 -- ; commit; '\n`,
      `1 /* a /* ; commit */ ' */`,
    ])
  }

  #row(): number {
    return 1 + this.#random.int(3)
  }

  #amount(): number {
    return 1 + this.#random.int(99)
  }
}
