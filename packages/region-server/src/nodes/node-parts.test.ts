import { aborted, LoopScope, silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import type { RegionController } from '@meridian/region'
import { ChannelPool } from '@meridian/rpc'
import { nodeId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { nodeParts } from './node-parts.ts'

/** The controller, with streams of so many nodes. */
function server(nodes: number) {
  const clock = new ManualClock()
  const probed: string[] = []
  const term = { probes: { begin: (id: string) => probed.push(id) } }
  const controller = { isController: true, acting: (act: (of: object) => unknown) => act(term) }
  const parts = nodeParts({
    controller: controller as unknown as RegionController,
    assignments: {
      follow: async function* (_, signal) {
        yield* await aborted(signal).then(() => [])
      },
    },
    pool: new ChannelPool(),
    clock,
    scope: new LoopScope(silentLogger),
    closing: new AbortController().signal,
  })
  const open = new Map<string, AbortController>()
  const follow = async (id: string): Promise<void> => {
    const connection = new AbortController()
    open.set(id, connection)
    await Array.fromAsync(parts.assignments(nodeId(id), connection.signal, 0n)).finally(() => open.delete(id))
  }
  for (let at = 0; at < nodes; at += 1) void follow(`n${at}`)
  const pass = async (ms: number): Promise<void> => {
    for (let left = ms; left >= 0; left -= 50) await clock.advance(50)
  }
  return { parts, open, probed, follow, pass }
}

it('a node whose stream breaks is reported to the controller', async () => {
  const { open, probed, pass } = server(3)
  await pass(0)
  open.get('n1')?.abort()
  await pass(0)
  expect(probed).toEqual(['n1'])
})

it.each([
  [100, 3200],
  [500, 13_800],
])('a server that stops sends %i nodes away one after the other, and reports none of them', async (nodes, tookMs) => {
  const { parts, open, probed, follow, pass } = server(nodes)
  await pass(0)
  const dismissed = parts.dismissNodes()
  await pass(tookMs / 2)
  expect(Math.abs(open.size - nodes / 2)).toBeLessThan(20)
  await expect(follow('late')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  await pass(tookMs / 2 + 1100)
  await dismissed
  expect([open.size, probed]).toEqual([0, []])
})

it('a server with few nodes stops without a wait', async () => {
  const { parts, open, pass } = server(20)
  await pass(0)
  await parts.dismissNodes()
  expect(open.size).toBe(20)
})
