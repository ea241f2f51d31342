import { LoopScope, silentLogger, systemClock } from '@meridian/loop'
import { HybridClock, systemPhysicalClock } from '@meridian/hlc'
import { openEtcdStore } from '@meridian/store/etcd'
import { Mirror } from '@meridian/store/mirror'
import { startEtcd, waitFor } from '@meridian/testkit'
import { keyOfText } from '@meridian/topology'
import { expect, it } from 'vitest'
import { bootstrapGlobal } from '../bootstrap.ts'
import { GLOBAL_MIRROR_PREFIXES, GlobalView } from '../global-view.ts'
import { OwnershipService } from '../ownership/ownership-service.ts'
import { RegionAgent } from './region-agent.ts'
import { CITIES, EAST, nextOperation } from '../../test/world.ts'

const [LEASE_MS, RENEW_MS] = [9000, 2000]
/** A member needs up to two election timeouts to notice that it has lost the leader. Here that is about a lease. */
const [HEARTBEAT_MS, ELECTION_MS] = [400, 6000]
/** These take longer than two leases. */
const RENEWALS = 10n

it('a region keeps its ranges when only the link between its voter and the etcd leader is cut', async () => {
  await using stack = new AsyncDisposableStack()
  const etcd = stack.use(
    await startEtcd({ members: 3, cuttable: true, heartbeatMs: HEARTBEAT_MS, electionMs: ELECTION_MS }),
  )
  const scope = stack.use(new LoopScope(silentLogger))
  const { signal } = scope
  const around = { clock: systemClock, log: silentLogger, random: Math.random }
  const all = stack.use(await openEtcdStore({ endpoints: etcd.endpoints, ...around }))
  const { leader } = await all.status()
  const leaderName = (await all.members()).find(({ memberId }) => memberId === leader)?.name ?? ''
  const [own, third] = etcd.members.filter(({ name }) => name !== leaderName)
  const far = etcd.members.find(({ name }) => name === leaderName)
  if (own === undefined || third === undefined || far === undefined) throw new Error('three members')

  const endpoints = [own, third, far].map(({ clientUrl }) => clientUrl)
  const store = stack.use(await openEtcdStore({ endpoints, ...around }))
  await bootstrapGlobal(store, signal)
  const mirror = stack.use(await Mirror.open(store, { prefixes: GLOBAL_MIRROR_PREFIXES, ...around }, signal))
  const view = stack.use(new GlobalView(mirror))
  const hlc = await HybridClock.open({ origin: 'a', physical: systemPhysicalClock, signal })
  const ownership = new OwnershipService({ store, view, hlc, ...around })
  await ownership.mutate(
    nextOperation(),
    { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys: [] },
    signal,
  )
  await ownership.catchUp(signal)
  const { rangeId, generation } = ownership.lookupLocal(CITIES, keyOfText('x'))
  const guard = { jumps: 0, cleared: () => true }
  const agent = new RegionAgent({
    region: EAST,
    store,
    view,
    leaseMs: LEASE_MS,
    renewEveryMs: RENEW_MS,
    guard,
    ...around,
  })
  scope.start('agent', (ended) => agent.run(ended))
  const confirmed = () => agent.confirm([{ rangeId, generation }]).confirmed.length
  await waitFor('a lease', () => confirmed() === 1)

  etcd.cutPeers(own.name, leaderName)
  const before = agent.record?.counter ?? 0n
  let leastMs = LEASE_MS
  await waitFor('renewals for more than two leases', () => (agent.record?.counter ?? 0n) >= before + RENEWALS, {
    timeoutMs: 90_000,
    giveUp: () => {
      const [range] = agent.confirm([{ rangeId, generation }]).confirmed
      leastMs = Math.min(leastMs, range?.remainingMs ?? 0)
      return leastMs > 0 ? undefined : `the region may not serve its range, at renewal ${agent.record?.counter}`
    },
  })
  process.stdout.write(`at least ${Math.round(leastMs)} of ${LEASE_MS} ms were left of the region lease\n`)
  // Changes of ownership from there are committed as well.
  await ownership.mutate(nextOperation(), { kind: 'split', keyspace: CITIES, at: [keyOfText('m')] }, signal)
  expect((await all.members()).find(({ name }) => name === own.name)?.status?.leader).toBeUndefined()
})
