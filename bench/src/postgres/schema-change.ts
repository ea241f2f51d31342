import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { baselineOf, planFolder, readFolder, readSchema, storedVersion } from '@meridian/postgres/migrations'
import type { SchemaState } from '@meridian/postgres/migrations'
import { RolloutServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { MeridianError, NO_VERSION } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { largestGapMs } from '../latency-tax/open-loop.ts'
import { figure, speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { Payments } from './payments.ts'
import type { Payment } from './payments.ts'
import { keyOf, Shop, SHOP } from './shop.ts'
import type { ShopOptions } from './shop.ts'

const SESSIONS = 40
/** A pause may end after its operation does. */
const AFTER_MS = 1000
const POLICY = { soak: '1s', patience: '', maxFailurePercent: 0, autoRollback: false, regions: [] }

/** Two statements in one message. The proxy cannot repeat them, so a refusal counts as a failure. */
const pay: Payment = async (session, account) => {
  const sql = `select; update public.accounts set balance = balance + 1 where tenant = 0 and id = ${account}`
  return [await session.query(sql)].flat().at(-1)?.rowCount === 1
}

const additive = (round: number): string => `alter table accounts add note_${round} text default 'none';
  create table cards_${round} (tenant bigint, id bigserial, primary key (tenant, id));
  create index documents_${round} on documents (tenant, id, body);`

/** An application pays through its proxy while columns come and go. Transfers of the same run are the yardstick. */
export async function runSchemaChange(options: ShopOptions & { readonly perSecond: number }): Promise<SpeedLine[]> {
  const { rounds, perSecond, clock, signal, progress } = options
  await using shop = await Shop.open(options, 1)
  await using migrations = await Migrations.begin(shop, signal)
  const { cluster, owner, standby } = shop
  const sessions = await Promise.all(Array.from({ length: SESSIONS }, () => shop.session(`${SHOP}/0`)))
  await using payments = new Payments(options, sessions, perSecond, pay)
  const watched = async (work: () => Promise<unknown>) => {
    const [fromMs, failures] = [payments.paid.at(-1)?.atMs ?? clock.nowMs(), payments.failures.length]
    await work()
    const afterMs = clock.nowMs() + AFTER_MS
    await shop.until('a payment', () => Promise.resolve(payments.between(afterMs, Infinity).length > 0))
    const paid = payments.between(fromMs, Infinity)
    return {
      lastedMs: afterMs - AFTER_MS - fromMs,
      tookMs: paid.map(({ tookMs }) => tookMs),
      gapMs: largestGapMs(paid.map(({ atMs }) => atMs)),
      failed: payments.failures.length - failures,
    }
  }
  const transfer = async (target: RegionId): Promise<void> => {
    const [id, { operations }] = [cluster.operation('transfer'), cluster.client(target)]
    await operations.transfer(id, { keyspace: SHOP, key: keyOf(0), target, reason: 'bench' }, { signal })
    await shop.until('the end of the transfer', async () => {
      const { ended, phase, note } = await operations.get(id, { signal })
      if (ended && phase !== 'done') throw new MeridianError('TRANSFER_ENDED', `the transfer ${phase}: ${note}`)
      return ended
    })
  }
  // The first transaction of each session connects to the database. That is no cost of the first change.
  await shop.until('each session has paid', () => Promise.resolve(payments.paid.length >= 4 * SESSIONS))
  const done = []
  for (let round = 1; round <= rounds; round++) {
    const added = await watched(() => migrations.apply(additive(round)))
    const quiet = await watched(() => clock.sleep(added.lastedMs, signal))
    const dropped = await watched(() => migrations.apply(`alter table accounts drop note_${round};`))
    const moved = [await watched(() => transfer(standby.id)), await watched(() => transfer(owner.id))]
    const pauses = [dropped, ...moved].map(({ gapMs }) => Math.round(gapMs))
    progress(`${round} of ${rounds}: pauses of the freeze and the transfers ${pauses.join(', ')} ms`)
    done.push({ added, quiet, dropped, moved })
  }
  for (const [text, same] of Map.groupBy(payments.failures, String)) progress(`${same.length} failed: ${text}`)
  const [added, quiet, dropped] = [done.map((r) => r.added), done.map((r) => r.quiet), done.map((r) => r.dropped)]
  const p99 = (of: typeof added): number => distributionOf(of.flatMap(({ tookMs }) => tookMs)).p99
  const gap = (of: typeof added): number => distributionOf(of.map(({ gapMs }) => gapMs)).p50
  const failed = (what: string, of: typeof added, goal?: { most: number }): SpeedLine => {
    const count = of.reduce((sum, each) => sum + each.failed, 0)
    const all = of.reduce((sum, each) => sum + each.tookMs.length, count)
    return speedLine(`${what}, failed of ${figure(all)}`, 'transactions', count, goal)
  }
  return [
    failed('new column, table and index', added, { most: 0 }),
    speedLine('new column, table and index, p99', 'ms', p99(added), undefined, ['no change', p99(quiet)]),
    speedLine('dropped column, median pause', 'ms', gap(dropped), { within: 2 }, [
      'transfer',
      gap(done.flatMap(({ moved }) => moved)),
    ]),
    failed('dropped column', dropped),
  ]
}

/** Plans and rolls out as `meridian schema apply` does. */
class Migrations implements AsyncDisposable {
  readonly #shop: Shop
  readonly #signal: AbortSignal
  readonly #pool: ChannelPool
  readonly #server: string
  #state: SchemaState

  private constructor(shop: Shop, signal: AbortSignal, state: SchemaState) {
    const [region] = shop.cluster.world.regions
    if (region === undefined) throw new Error('assertion: a cluster without regions')
    this.#shop = shop
    this.#signal = signal
    this.#state = state
    this.#pool = new ChannelPool({ hosts: region.hosts, proxy: region.proxy, tls: region.tls })
    this.#server = region.servers[0] ?? ''
  }

  static async begin(shop: Shop, signal: AbortSignal): Promise<Migrations> {
    const { schema } = await readSchema(await shop.connect(shop.owner))
    const migrations = new Migrations(shop, signal, { version: NO_VERSION, schema, files: [] })
    await migrations.#rollOut({ version: baselineOf(schema, []), schema })
    return migrations
  }

  async apply(sql: string): Promise<void> {
    await using folder = await mkdtempDisposable(join(tmpdir(), 'meridian-bench-'))
    await writeFile(join(folder.path, `V${this.#state.version.number}__change.sql`), sql)
    const { plans, ok } = planFolder(readFolder(folder.path), this.#state)
    if (!ok || plans[0] === undefined) throw new Error(`assertion: the migration is refused: ${sql}`)
    await this.#rollOut(plans[0])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#pool[Symbol.asyncDispose]()
  }

  async #rollOut(plan: Parameters<typeof storedVersion>[2]): Promise<void> {
    const client = clientOf(RolloutServiceDefinition, this.#pool.channel(this.#server))
    const [subject, call] = [
      { kind: 'schema', name: SHOP },
      { timeoutMs: 30_000, signal: this.#signal },
    ]
    const author = { createdAt: new Date().toISOString(), createdBy: 'bench' }
    const { version, texts } = storedVersion(SHOP, this.#state.version, plan, author)
    await client.putTexts({ texts: [...texts], validateOnly: false }, call)
    const flags = { oneStep: false, checkOnly: false, validateOnly: false, hints: {}, reason: '', requester: 'bench' }
    const operation = this.#shop.cluster.operation('rollout')
    await client.startRollout({ ...subject, ...flags, operation, digest: version.digest, policy: POLICY }, call)
    await this.#shop.until('the end of the rollout', async () => {
      const { rollout } = await client.getRollout({ ...subject, withRegions: false, local: true }, call)
      if (rollout?.operation !== operation || rollout.state === 'running') return false
      if (rollout.state === 'done') return true
      throw new MeridianError('UNAVAILABLE', `the rollout is ${rollout.state}: ${rollout.note}`)
    })
    this.#state = { version, schema: plan.schema, files: [] }
  }
}
