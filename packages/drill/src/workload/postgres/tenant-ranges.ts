import { randomBytes } from 'node:crypto'
import type { CommandContext } from '@meridian/cli'
import type { MeridianClient } from '@meridian/client'
import { MeridianError, operationId } from '@meridian/topology'
import type { Key, OperationId } from '@meridian/topology'
import { untilDone } from '../../wait-until.ts'
import { PROXIES_VARIABLE } from './proxies.ts'
import type { RegionProxy } from './proxies.ts'

export type Tenant = RegionProxy & { readonly key: Key }

/** For a change that the workload makes to a lab. */
export const newId = (): OperationId => operationId(`workload-${randomBytes(8).toString('hex')}`)

/** @throws MeridianError CONFIG_INVALID unless each tenant is owned by its region */
export async function checkOwners(
  { signal }: CommandContext,
  { control }: MeridianClient,
  tenants: readonly Tenant[],
): Promise<void> {
  for (const { keyspace, key, tenant, region } of tenants) {
    const { owner } = await control.lookup(keyspace, key, false, { signal })
    if (owner !== region)
      throw new MeridianError(
        'CONFIG_INVALID',
        `tenant ${tenant} of ${keyspace} is owned by ${owner}, not by ${region}; name a tenant of ${region} in ${PROXIES_VARIABLE}`,
      )
  }
}

/** In a lab: gives each tenant a range in its region, with all other regions as standbys. They stay for the next workload. */
export async function arrangeRanges(
  context: CommandContext,
  client: MeridianClient,
  tenants: readonly Tenant[],
): Promise<void> {
  const { clock, signal, terminal } = context
  const { control, operations } = client
  const waiting = { clock, signal, printer: terminal }
  const call = { signal }
  const rangeOf = ({ keyspace, key }: Tenant) => control.lookup(keyspace, key, false, call)
  for (const tenant of tenants) {
    await untilDone(waiting, `a range for tenant ${tenant.tenant}`, async () => {
      if ((await rangeOf(tenant)).start !== tenant.key)
        await control.splitShard(newId(), tenant.keyspace, tenant.key, false, call)
    })
  }
  const settle = async (tenant: Tenant): Promise<void> => {
    const { keyspace, key, region } = tenant
    const { owner, status, standbys, generation } = await rangeOf(tenant)
    const others = tenants.map((each) => each.region).filter((each) => each !== owner)
    if (others.some((each) => !standbys.includes(each)))
      await control.assign(
        newId(),
        keyspace,
        [{ start: key, owner, standbys: others }],
        [{ start: key, generation }],
        call,
      )
    else if (owner !== region)
      await operations.transfer(newId(), { keyspace, key, target: region, reason: 'for a workload' }, call)
    else if (await isCopied(context, client, tenant, others.length)) return
    throw new Error(`its range is ${status} in ${owner}, and its standbys are not ready`)
  }
  await Promise.all(tenants.map((tenant) => untilDone(waiting, `the range of ${tenant.region}`, () => settle(tenant))))
}

/** Whether the owner serves the tenant, and so many standbys have copied it. */
export async function isCopied(
  { signal }: CommandContext,
  client: MeridianClient,
  tenant: Pick<Tenant, 'keyspace' | 'key' | 'region'>,
  standbys: number,
): Promise<boolean> {
  const routed = client.router.route(tenant.keyspace, tenant.key)
  if (!routed.ok || routed.route.region !== tenant.region) return false
  const positions = await client.nodes.positions(routed.route.address, { signal })
  const own = positions.find(({ shardId, role }) => shardId === routed.route.shardId && role === 'serving')
  return own?.replicas.filter(({ copied }) => copied === 1).length === standbys
}
