// Asks `inspect` and the dry run of a move what will become of each routing case.

import type { Database } from '@meridian/postgres'
import { forecast } from '@meridian/postgres/forecast'
import type { Forecast } from '@meridian/postgres/forecast'
import { UsageServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { waitFor } from '@meridian/testkit'
import { UNLISTED_CATALOG_SQL } from '../../../packages/postgres/src/statements/catalog-sql.ts'
import { MOVE_ABORTED } from '../command-error.ts'
import type { RoutingCase, Verdict } from './case-file.ts'
import { CHILD_TABLES, GLOBAL_TABLES, TENANT_TABLES } from './cluster.ts'
import type { CaseCluster, Observation, Recorded } from './cluster.ts'
import type { Placement } from './placements.ts'

/** While one database owns all tenants, a proxy records at most 200 statements in a second. */
const STATEMENTS_PER_SECOND = 150
const SHARED_TABLES = ['mails']
const tableOf = (name: string) => ({ schema: 'public', name, column: 'tenant' })
const TABLES = {
  tables: [
    ...TENANT_TABLES.filter((name) => !SHARED_TABLES.includes(name)).map(tableOf),
    ...CHILD_TABLES.map(({ name, via }) => ({ ...tableOf(name), via })),
  ],
  shared: SHARED_TABLES.map(tableOf),
  global: GLOBAL_TABLES.map(tableOf),
}

/** What a case has left behind when it ran while one database owned all tenants. */
export interface Rehearsal {
  /** Its results must be the same in every placement. */
  readonly observations: readonly Observation[]
  readonly inspected: Forecast
  readonly recorded: readonly Recorded[]
}

const keyOf = ({ session, steps }: RoutingCase): string =>
  JSON.stringify([session.user, session.tenant, steps.map(({ sql }) => sql)])

/** Reads the catalog only once. That query is most of the work of `inspect`, and no case changes the schema. */
function withOneCatalog(db: Database): Database {
  let catalog: Promise<unknown> | undefined
  const query = (given, values) =>
    given.text === UNLISTED_CATALOG_SQL ? (catalog ??= db.query(given)) : db.query(given, values)
  return { query } as Database
}

export class Forecasts {
  readonly #cluster: CaseCluster
  readonly #database: Database
  readonly #rehearsals = new Map<string, Rehearsal>()
  /** When each rehearsed statement has ended. */
  readonly #endsMs: number[] = []
  /** What the dry runs so far have said, by the region and the number of the rehearsal. */
  readonly #announced = new Map<string, Verdict>()

  constructor(cluster: CaseCluster) {
    this.#cluster = cluster
    this.#database = withOneCatalog(cluster.admin)
  }

  /** Runs a case before any tenant has moved, so that `pg_stat_statements` and the proxy record it. Equal cases run once. */
  async rehearse(given: RoutingCase): Promise<void> {
    if (this.#rehearsals.has(keyOf(given))) return
    const { admin, recorder } = this.#cluster
    const earlierMs = this.#endsMs.at(given.steps.length - STATEMENTS_PER_SECOND) ?? -Infinity
    await waitFor('the proxy records statements again', () => performance.now() - earlierMs > 1_000)
    await admin.query('select statistics.pg_stat_statements_reset()')
    recorder.recorded.length = 0
    const observations = await this.#cluster.run({ ...given, session: { ...given.session, proxy: 'us' } })
    this.#endsMs.push(...given.steps.map(() => performance.now()))
    const [recorded, inspected] = [[...recorder.recorded], await forecast(this.#database, TABLES)]
    this.#rehearsals.set(keyOf(given), { observations, recorded, inspected })
  }

  rehearsalOf(given: RoutingCase): Rehearsal {
    const rehearsal = this.#rehearsals.get(keyOf(given))
    if (rehearsal === undefined) throw new Error(`this case was not rehearsed: ${given.title}`)
    return rehearsal
  }

  /** Reports the recorded statements to both regions, as their proxies would. Each text begins with its rehearsal's number. */
  async report(): Promise<void> {
    const statements = [...this.#rehearsals.values()].flatMap(({ recorded }, at) =>
      recorded.map((each) => ({ ...each, text: `${at} ${each.text}`, calls: 1, agoMs: 0, remedies: [] })),
    )
    const usage = {
      keyspace: 'shop',
      proxy: 'p',
      run: 'r',
      sequence: 1,
      fromAgoMs: 0,
      toAgoMs: 0,
      rows: [],
      proxies: 1,
    }
    await using pool = new ChannelPool()
    for (const region of ['us', 'eu'] as const) {
      const server = clientOf(UsageServiceDefinition, pool.channel(this.#cluster.regions.serverOf(region)))
      await server.reportUsage({ ...usage, statements: { statements, countedMs: 1 } }, { timeoutMs: 60_000 })
    }
  }

  /** Notes what the dry run of a command announces. It does not repeat what an earlier command has broken. */
  async dryRun(command: string): Promise<void> {
    const { regions } = this.#cluster
    const announced = await regions.until(
      'all regions answer the dry run',
      async () => {
        const answer = JSON.parse(await regions.command(`${command} --dry-run --json`, [0, 6]))
        return !answer.warnings.some((each: string) => each.startsWith('it is unknown')) && answer
      },
      MOVE_ABORTED,
    )
    const idOf = ({ region, text }): string => `${region} ${Number.parseInt(text)}`
    for (const id of announced.forwardedStatements.map(idOf))
      this.#announced.set(id, this.#announced.get(id) ?? 'forwarded')
    for (const id of [...announced.brokenStatements, ...announced.riskyStatements].map(idOf))
      this.#announced.set(id, 'refused')
  }

  ofDryRuns(given: RoutingCase): Verdict {
    const at = [...this.#rehearsals.keys()].indexOf(keyOf(given))
    return this.#announced.get(`${given.session.proxy} ${at}`) ?? 'runs'
  }

  /** Reads those lists of `inspect` whose headings describe the placement. */
  ofInspect(given: RoutingCase, { ownerOf57, complete, outage }: Placement): Verdict {
    const [{ inspected }, { tenant, proxy }] = [this.rehearsalOf(given), given.session]
    const database = tenant === undefined ? proxy : tenant === '57' ? ownerOf57 : 'us'
    const isPartial = !complete.includes(database)
    const forwarded = isPartial ? inspected.forwardedAfterRestriction : []
    const refused = [
      ...inspected.refusedAfterMove,
      ...(database === 'us' ? [] : inspected.refusedAwayFromHome),
      ...(isPartial ? inspected.refusedAfterRestriction : []),
      ...forwarded.filter(
        ({ need, route }) => complete.length === 0 && need === 'complete-copy' && route === 'forwarded',
      ),
    ]
    if (refused.length > 0) return 'refused'
    if (outage !== undefined && inspected.waitingInOutage.length > 0) return 'waits'
    return forwarded.length > 0 ? 'forwarded' : 'runs'
  }
}
