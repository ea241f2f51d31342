import { rangeId } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { EU, NODE_WAIT_MS, Rig } from '../../test/rig.ts'
import { Agenda } from './agenda.ts'

async function opened() {
  const rig = new Rig()
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join('a@z1 b@z2 c@z3')
  await rig.open('1:-g', 'c')
  await rig.open('2:g-p', 'k')
  await rig.open('3:p-', 't')
  await rig.pass(1000)
  return { rig, server }
}

it('a range is looked at once after each change, and then no more', async () => {
  const { rig, server } = await opened()
  await using _ = rig
  const agenda = new Agenda({ region: EU, view: server.view, ranges: rig.ranges, others: rig.others })
  const next = (...also: number[]) => [...agenda.next(also.map(rangeId)).pages.keys()]
  expect([next(), next(), next(3)]).toEqual([[1, 2, 3], [], [3]])
  agenda.note([rangeId(2)])
  expect([next(), next()]).toEqual([[2], []])
})

it('shards get new leaders although the global tier changes during every round', async () => {
  const { rig, server } = await opened()
  await using _ = rig
  const { store, view } = server
  const list = store.list.bind(store)
  let changes = 0
  vi.spyOn(store, 'list').mockImplementation(async (prefix, options) => {
    await rig.clock.sleep(50)
    rig.ranges.want(rangeId(1), { leaderZones: [`z${(changes += 1)}` as never] })
    return list(prefix, options)
  })
  const leaders = () =>
    [...view.pages.values()].flatMap(({ page }) =>
      page.shards.map((shard) => shard.status === 'assigned' && shard.leader),
    )
  expect(leaders()).toContain('a')
  rig.node('a').kill()
  await rig.pass(NODE_WAIT_MS + 4000)
  expect(new Set(leaders())).toEqual(new Set(['b', 'c']))
  vi.restoreAllMocks()
  await rig.pass(100)
})
