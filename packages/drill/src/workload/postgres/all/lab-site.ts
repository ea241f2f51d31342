import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { requester } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import type { MeridianClient } from '@meridian/client'
import { PRIVATE_FILE, replaceFile } from '@meridian/deploy'
import { install, keyOfTenant, quoteText, readInstallation, transaction, value, withDatabase } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { scramSecret } from '@meridian/postgres/adopt'
import { ResidencyServiceDefinition, TenantServiceDefinition } from '@meridian/protocol'
import { EMPTY_KEY } from '@meridian/topology'
import type { KeyspaceName, OperationId, RangeDescriptor, RegionId } from '@meridian/topology'
import { labDatabase } from '../../../faults/lab-database.ts'
import { untilDone } from '../../../wait-until.ts'
import type { Waiting } from '../../../wait-until.ts'
import { inAnyRegion } from '../../region-places.ts'
import type { WorkloadOptions } from '../../workload.ts'
import { addressOf, LAB_RESTRICTED_TENANT } from '../proxies.ts'
import type { RegionProxy } from '../proxies.ts'
import { arrangeRanges, isCopied, newId } from '../tenant-ranges.ts'
import type { Site } from './site.ts'
import { hasAllTables, TABLE_NAMES, TABLES_SQL, USERS } from './tables.ts'

// Gives a lab what every kind of write needs: tables, a role, a restricted tenant, and the global rows in every region.
// All of it stays for the next workload.

/** The workload logs in as this role, so that a new password concerns nobody else. */
const ROLE = 'drill'
const AGENT_ROLE = 'meridian'
/** How long a new password may take to reach a proxy. That of a lost region learns it later. */
const PASSWORD_MS_MAX = 20_000

type Restricted = NonNullable<Site['restricted']>

const waitingIn = ({ clock, signal, terminal }: CommandContext): Waiting => ({ clock, signal, printer: terminal })

export async function prepareLab(
  { context, places }: WorkloadOptions,
  keyspace: KeyspaceName,
  found: readonly RegionProxy[],
): Promise<Site> {
  const regions = found.map(({ region }) => region)
  const passwordFile = resolve(join(context.options.data, 'postgres', `${ROLE}-password`))
  const proxies = found.map((proxy) => ({ ...proxy, address: { ...proxy.address, user: ROLE, passwordFile } }))
  const databases = new Map<RegionId, DatabaseAddress>()
  for (const region of regions) databases.set(region, { ...(await labDatabase(context, region)), user: AGENT_ROLE })
  // With two allowed regions, the tenant survives the loss of one, and a drill can evacuate either.
  const restricted = { tenant: LAB_RESTRICTED_TENANT, regions: regions.slice(0, 2).toReversed() }

  const setPassword = (during: CommandContext): Promise<void> =>
    untilDone(waitingIn(during), `a password of the role ${ROLE}`, async () => {
      const { owner } = await inAnyRegion(during, places, ({ control }) =>
        control.lookup(keyspace, EMPTY_KEY, false, { signal: during.signal }),
      )
      const password = randomBytes(18).toString('hex')
      await withDatabase(await labDatabase(during, owner), (db) => storeRole(db, password))
      await replaceFile(passwordFile, password, PRIVATE_FILE)
    })
  const awaitLogins = (waiting: Waiting): Promise<void>[] =>
    proxies.flatMap((proxy) =>
      proxies.map(({ tenant }) =>
        untilDone(waiting, `the role ${ROLE} in ${proxy.region}`, () =>
          withDatabase(addressOf(proxy, tenant), async () => {}),
        ),
      ),
    )

  await Promise.all([...databases.values()].map((address) => withDatabase(address, createTables)))
  if (!existsSync(passwordFile)) await setPassword(context)
  await inAnyRegion(context, places, async (client) => {
    // In a new lab only the allowed regions have a copy yet. Any other would take half a minute to delete its own.
    const job = await beginRestriction(context, client, keyspace, restricted)
    // The first copy to a distant region takes longest, so all ranges share it.
    const tenants = proxies.map((proxy) => ({ ...proxy, key: keyOfTenant('bigint', proxy.tenant) }))
    await Promise.all([
      awaitRestriction(context, client, keyspace, restricted, job),
      spreadGlobalRows(context, client, keyspace, regions),
      arrangeRanges(context, client, tenants),
    ])
  })
  await Promise.all(awaitLogins(waitingIn(context)))
  return {
    keyspace,
    keyType: 'bigint',
    proxies,
    databases,
    restricted,
    changePassword: async (signal) => {
      await setPassword({ ...context, signal })
      await Promise.allSettled(awaitLogins({ clock: context.clock, signal, limitMs: PASSWORD_MS_MAX }))
      signal.throwIfAborted()
    },
  }
}

/** At the home. The agents copy the role to the other databases. */
async function storeRole(db: Database, password: string): Promise<void> {
  const secret = quoteText(scramSecret(password))
  const exists = await value(db, 'select true from pg_roles where rolname = $1', [ROLE])
  await db.query(
    exists ? `alter role ${ROLE} password ${secret}` : `create role ${ROLE} login password ${secret} in role app`,
  )
}

async function createTables(db: Database): Promise<void> {
  if (await hasAllTables(db)) return
  const installed = await readInstallation(db)
  if ((await value(db, 'select to_regclass($1)', [USERS])) === undefined)
    await transaction(db, () => db.query(TABLES_SQL))
  const ofTenants = [TABLE_NAMES.entries, TABLE_NAMES.values].map((name) => ({
    schema: 'public',
    name,
    column: 'tenant',
  }))
  const global = [...(installed.global ?? []), { schema: 'public', name: TABLE_NAMES.users }]
  await install(db, { ...installed, tables: [...installed.tables, ...ofTenants], global }, { keyType: 'bigint' })
}

/** Makes every region a standby of the first range. Only then may it hold tenants. */
function spreadGlobalRows(
  context: CommandContext,
  client: MeridianClient,
  keyspace: KeyspaceName,
  regions: readonly RegionId[],
): Promise<void> {
  const { control } = client
  const call = { signal: context.signal }
  return untilDone(waitingIn(context), 'the global rows in every region', async () => {
    const { owner, standbys, generation } = await control.lookup(keyspace, EMPTY_KEY, false, call)
    const others = regions.filter((region) => region !== owner)
    if (others.some((region) => !standbys.includes(region))) {
      const start = EMPTY_KEY
      await control.assign(newId(), keyspace, [{ start, owner, standbys: others }], [{ start, generation }], call)
    }
    if (!(await isCopied(context, client, { keyspace, key: EMPTY_KEY, region: owner }, others.length)))
      throw new Error('the standbys of the first range are not ready')
  })
}

const hasRule = ({ residency = [] }: RangeDescriptor, regions: readonly RegionId[]): boolean =>
  residency.length === regions.length && regions.every((region) => residency.includes(region))

/**
 * Does what `meridian tenant restrict --force` does, and makes the first of the regions the owner. Resolves when the
 * tenant has a range of its own.
 *
 * @returns the job, unless the tenant is restricted already
 */
async function beginRestriction(
  context: CommandContext,
  { calls, control }: MeridianClient,
  keyspace: KeyspaceName,
  { tenant, regions }: Restricted,
): Promise<OperationId | undefined> {
  const call = { signal: context.signal }
  const key = keyOfTenant('bigint', tenant)
  if (hasRule(await control.lookup(keyspace, key, false, call), regions)) return undefined
  const job = newId()
  await untilDone(waitingIn(context), `the restriction of tenant ${tenant}`, async () => {
    // The lab's rows are made up, so all of its tables may be everywhere.
    const residency = calls.of(ResidencyServiceDefinition, call)
    const names = (await residency.listExposures({ keyspace })).exposures.map(({ name }) => name)
    if (names.length > 0) await residency.allowExposures({ keyspace, names, withdraw: false })
    await calls.of(TenantServiceDefinition, call).placeTenants({
      operation: job,
      validateOnly: false,
      keyspace,
      tenants: [{ tenant, owner: regions[0] ?? '', standbys: [], residency: [...regions], line: 0 }],
      force: true,
      reason: 'for a workload',
      requester: requester(),
    })
  })
  await untilDone(waitingIn(context), `a range for tenant ${tenant}`, async () => {
    if ((await control.lookup(keyspace, key, false, call)).start !== key)
      throw new Error(`see: meridian ops show ${job}`)
  })
  return job
}

/** On a busy machine the job's transfer can be aborted. Another job then continues. */
function awaitRestriction(
  context: CommandContext,
  client: MeridianClient,
  keyspace: KeyspaceName,
  restricted: Restricted,
  begun: OperationId | undefined,
): Promise<void> {
  const { tenant, regions } = restricted
  const call = { signal: context.signal }
  const key = keyOfTenant('bigint', tenant)
  let job = begun
  return untilDone(waitingIn(context), `the restricted tenant ${tenant}`, async () => {
    const running = job && (await client.operations.get(job, call))
    if (running?.ended === false) throw new Error(`its job is in phase ${running.phase}: ${running.note}`)
    job = await beginRestriction(context, client, keyspace, restricted)
    const { owner } = await client.control.lookup(keyspace, key, false, call)
    if (job !== undefined || !(await isCopied(context, client, { keyspace, key, region: owner }, regions.length - 1)))
      throw new Error('its standby is not ready')
  })
}
