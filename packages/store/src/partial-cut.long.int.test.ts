import { silentLogger, systemClock, withTimeLimit } from '@meridian/loop'
import type { EtcdCluster } from '@meridian/testkit'
import { startEtcd, waitFor } from '@meridian/testkit'
import { describe, expect, it } from 'vitest'
import { after, put, write } from '../test/conformance/context.ts'
import { partialCutConformance } from '../test/conformance/index.ts'
import type { PartialCutTestbed } from '../test/conformance/index.ts'
import { WatchRecorder } from '../test/conformance/watch-recorder.ts'
import { openEtcdStore } from './etcd/index.ts'
import type { Store } from './store.ts'

const open = (endpoints: readonly string[]): Promise<Store> =>
  openEtcdStore({ endpoints, clock: systemClock, log: silentLogger })

interface Members {
  readonly cluster: EtcdCluster
  /** Names of the leader and of the member that is cut off from it. */
  readonly leader: string
  readonly lonely: string
  /** Client URLs: first the member that is cut off, last the leader. */
  readonly urls: readonly string[]
}

/** Three members, and which one leads. */
async function members(stack: AsyncDisposableStack, heartbeatMs: number, electionMs: number): Promise<Members> {
  const cluster = stack.use(await startEtcd({ members: 3, cuttable: true, heartbeatMs, electionMs }))
  const all = stack.use(await open(cluster.endpoints))
  const list = await all.members()
  const leaderId = (await all.status()).leader
  const leader = list.find(({ memberId }) => memberId === leaderId)?.name
  const [lonely, third] = cluster.members.filter(({ name }) => name !== leader)
  const first = cluster.members.find(({ name }) => name === leader)
  if (first === undefined || lonely === undefined || third === undefined) throw new Error('no leader')
  const urls = [lonely, third, first].map(({ clientUrl }) => clientUrl)
  return { cluster, leader: first.name, lonely: lonely.name, urls }
}

partialCutConformance('etcd', async (): Promise<PartialCutTestbed> => {
  const stack = new AsyncDisposableStack()
  const { cluster, leader, lonely, urls } = await members(stack, 100, 1000)
  const [lonelyUrl = '', , leaderUrl = ''] = urls
  const direct = stack.use(await open([lonelyUrl]))
  return {
    clock: systemClock,
    leaseTtlMs: 3000,
    store: stack.use(await open(urls)),
    other: stack.use(await open([leaderUrl])),
    async cut() {
      cluster.cutPeers(lonely, leader)
      await waitFor('no leader known', async () => (await direct.status()).leader === undefined, { timeoutMs: 30_000 })
    },
    heal: async () => cluster.healPeers(),
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
})

describe('a member that has lost its leader and does not know it yet', () => {
  it('loses its watches as soon as another member reports a newer revision', async () => {
    await using stack = new AsyncDisposableStack()
    // Long election time-outs: without this rule, the member would end its watches only after half a minute.
    const { cluster, leader, lonely, urls } = await members(stack, 400, 8000)
    const store = stack.use(await open(urls))
    const stubborn = stack.use(await open(urls.slice(0, 1)))
    const from = after((await store.list('/behind/')).revision)
    const watch = stack.use(new WatchRecorder(store, from, '/behind/'))
    const stuck = stack.use(new WatchRecorder(stubborn, from, '/behind/'))
    await write(store, put('/behind/a', '1'))
    await watch.until('the first', () => watch.lines.length === 1 && stuck.lines.length === 1)
    cluster.cutPeers(lonely, leader)
    // The member that is cut off did not answer, and another one did.
    const create = { guards: [], operations: [put('/behind/b', '2')] }
    await waitFor('a write by way of another', () =>
      withTimeLimit(systemClock, 1000, (late) => store.txn(create, late)),
    )
    await watch.until('the second', () => watch.lines.includes('/behind/b=2'), 30_000)
    expect({ lines: stuck.lines, connections: stuck.connections }).toEqual({
      lines: ['/behind/a=1'],
      connections: ['connected'],
    })
  })
})
