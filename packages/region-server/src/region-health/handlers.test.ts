import { call, openOperationRig, US } from '@meridian/global/testing'
import { HybridClock } from '@meridian/hlc'
import type { RegionView } from '@meridian/region'
import { nodeEpoch, nodeId, operationId, regionId } from '@meridian/topology'
import type { Page, RangeDescriptor, RangeId } from '@meridian/topology'
import { pageSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { healthHandlers, readiness } from './handlers.ts'
import type { HealthParts } from './handlers.ts'

const WAITING = '2 ranges waiting for leaders after a change of owner or bounds'
const NODES = [{ nodeId: nodeId('a'), status: 'up' }]

/** A server of `us` that is well, but has no nodes yet. */
async function rig(change: Partial<HealthParts> = {}) {
  const opened = await openOperationRig()
  const regionView = { pages: new Map(), nodeRecords: () => [] } as unknown as RegionView
  const parts: HealthParts = {
    region: US,
    ...opened.parts(),
    globalView: opened.globalView,
    regionView,
    globalStore: { lastStamp: undefined },
    regionStore: { lastStamp: undefined },
    hlc: new HybridClock({ origin: 'us', physical: { nowMs: () => 1000 } }),
    confinement: { has: () => false },
    regionalAgeMs: () => 300,
    stores: () => [],
    copyProgress: () => Promise.resolve(new Map()),
    hasStopped: () => false,
    hasBus: () => true,
    agent: {
      globalAgeMs: () => 400,
      confirm: (asked) => ({ remainingMs: 7500, confirmed: asked.map((range) => ({ ...range, remainingMs: 7500 })) }),
    },
    controller: { controllerAddress: 'us.test:1', health: () => undefined },
    others: { ageMs: (region) => (region === regionId('ap') ? undefined : 800) },
    ...change,
  }
  return Object.assign(opened, { handlers: healthHandlers(() => parts), readiness: () => readiness(parts) })
}

it("regions are listed in order, and the server's own region with the facts that only this server knows", async () => {
  await using opened = await rig()
  await opened.cities('FR')
  await opened.parts().verbs.drain(regionId('eu'), operationId('d'), call.signal)
  await opened.ownership.catchUp(call.signal)
  const { regions } = await opened.handlers.listRegions({}, call)
  expect(regions.map(({ region, drained, continuesMs }) => [region, drained, continuesMs])).toEqual([
    ['ap', false, 8300n],
    ['eu', true, 8300n],
    ['us', false, 7500n],
  ])
  expect(regions[2]?.impaired).toContain(WAITING)
  expect(regions[0]?.impaired).toContain('its map was never heard of here')
})

it('a range is served once the region has a page of its generation', async () => {
  const pages = new Map<RangeId, { page: Page }>()
  await using opened = await rig({
    regionView: {
      pages,
      nodes: new Map(NODES.map((node) => [node.nodeId, { node }])),
      nodeRecords: () => NODES,
    } as unknown as RegionView,
  })
  await opened.cities('FR')
  const works: (string | undefined)[] = []
  for (const { rangeId, generation } of opened.globalView.ranges.list()) {
    pages.set(rangeId, {
      page: pageSample(
        1,
        [{ status: 'assigned', leader: nodeId('a'), leaderNodeEpoch: nodeEpoch(1), replicas: [nodeId('a')] }],
        { generation },
      ),
    })
    works.push((await opened.handlers.listRegions({}, call)).regions[2]?.works[0])
  }
  expect(works).toEqual(['writes of 1 of 2 ranges, reads of 1', 'writes of 2 of 2 ranges, reads of all'])
})

it('a region that continues by promises reports the moratorium, even if time passes between two reads of the clock', async () => {
  let leftMs = 8000
  const look = () => (leftMs -= 0.001)
  const confirm = (asked: readonly Pick<RangeDescriptor, 'rangeId' | 'generation'>[]) => ({
    remainingMs: 0,
    confirmed: asked.map((range) => ({ ...range, remainingMs: look() })),
  })
  await using opened = await rig({ moratorium: { remainingMs: look }, agent: { globalAgeMs: () => 400, confirm } })
  await opened.cities('FR')
  const { regions } = await opened.handlers.listRegions({}, call)
  expect(regions.find(({ region }) => region === US)).toMatchObject({ continuesBy: 'moratorium' })
})

it('a stored stamp that is ahead of the clock shows before a change is refused for it', async () => {
  await using opened = await rig({ globalStore: { lastStamp: { wallMs: 9000, counter: 0, origin: 'ap' } } })
  const [, , own] = (await opened.handlers.listRegions({}, call)).regions
  expect(own?.works).not.toContain('changes of owners and bounds')
  expect(own?.impaired).toContainEqual(expect.stringMatching(/changes no owners .* 8000 ms behind a committed stamp/))
})

it('a region without data nodes is not ready, and says so', async () => {
  await using opened = await rig()
  await opened.cities('FR')
  expect(opened.readiness()).toEqual({ isReady: false, notes: [WAITING, 'no data node has registered'] })
})
