import { hash } from 'node:crypto'
import type { DutyReport } from '@meridian/loop'
import {
  EMPTY_KEY,
  followedKey,
  formatMs,
  isMeridianError,
  keyOfTenant,
  loadPolicyOf,
  tenantTypeOf,
} from '@meridian/topology'
import type { KeyspaceName, Revision } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { tenantTaxes } from '../tenant-tax/tenant-taxes.ts'
import { tenantKeyspace } from '../tenants/keyspace.ts'
import { placeTenants, runningJobs } from '../tenants/place-tenants.ts'
import { adviceFacts } from './facts.ts'
import { followedCodec, NOTHING_FOLLOWED } from './followed.ts'
import { look, TIMES } from './policy.ts'
import type { PolicyWorld, Streaks } from './policy.ts'

/** @returns also the revision of `followed`. A job that compares it cannot rest on an old copy */
export async function policyWorld(
  server: ServerParts,
  name: string,
  everyMs: number,
  signal: AbortSignal,
): Promise<PolicyWorld & { readonly revision: Revision }> {
  const of = tenantKeyspace(server, name)
  const { keyspace, type } = of
  const record = await server.globalStore.get(followedKey(keyspace), { consistency: 'local', signal })
  return {
    everyMs,
    wallMs: server.wallMs(),
    followed: record === undefined ? NOTHING_FOLLOWED : followedCodec.decode(record.value),
    revision: record?.modRevision ?? (0n as Revision),
    regionsOf: (tenant) =>
      loadPolicyOf(server.ownership.lookupLocal(keyspace, keyOfTenant(type, tenant))).demandRegions,
    taxes: (sinceMs) => tenantTaxes(server, { keyspace, sinceMs }, signal),
    facts: () => adviceFacts(server, of, signal),
  }
}

/** A duty of the global leader. Without a policy, it asks nobody. */
export async function followDemand(
  server: ServerParts,
  everyMs: number,
  signal: AbortSignal,
  report: DutyReport,
): Promise<void> {
  const { clock, globalView } = server
  let streaks = new Map<KeyspaceName, Streaks>()
  for (;;) {
    await clock.sleep(TIMES.look * everyMs, signal)
    const before = streaks
    streaks = new Map()
    const failures: unknown[] = []
    for (const keyspace of globalView.ranges.keyspaces().filter((each) => isFollowed(server, each)))
      try {
        streaks.set(keyspace, await follow(server, keyspace, everyMs, before.get(keyspace) ?? new Map(), signal))
      } catch (error) {
        if (signal.aborted || !isMeridianError(error)) throw error
        failures.push(error)
      }
    if (failures.length === 0) report.worked()
    else report.failed(failures[0])
  }
}

function isFollowed({ globalView, nodesOf }: ServerParts, keyspace: KeyspaceName): boolean {
  const first = globalView.ranges.get(keyspace, EMPTY_KEY)
  if (first?.pool === undefined || globalView.isRestoring) return false
  return (
    globalView.ranges.list(keyspace).some(({ demandRegions = [] }) => demandRegions.length > 0) &&
    tenantTypeOf(nodesOf(first.owner) ?? [], first) !== undefined
  )
}

async function follow(
  server: ServerParts,
  keyspace: KeyspaceName,
  everyMs: number,
  before: Streaks,
  signal: AbortSignal,
): Promise<Streaks> {
  // The room that a running job takes does not show yet.
  if (runningJobs(server, keyspace).length > 0) return new Map()
  const world = await policyWorld(server, keyspace, everyMs, signal)
  const { streaks, moves, followed } = await look(world, before)
  if (moves.length === 0) return streaks
  const key = followedKey(keyspace)
  const request = {
    operation: `demand-${world.revision}-${hash('sha256', `${keyspace} ${world.wallMs}`).slice(0, 8)}`,
    keyspace,
    tenants: moves.map(({ tenant, to }) => ({ tenant, owner: to, standbys: [], residency: [], line: 0 })),
    validateOnly: false,
    reason: `to save ${formatMs(moves.reduce((sum, move) => sum + move.dailySavingMs, 0))} a day`,
    requester: 'the policy follow-demand',
  }
  await placeTenants(
    server,
    request,
    { caller: undefined, signal },
    {
      isAutomatic: true,
      guards: [{ kind: 'mod-revision', key, equals: world.revision }],
      operations: [{ kind: 'put', key, value: followedCodec.encode(followed) }],
    },
  )
  return streaks
}
