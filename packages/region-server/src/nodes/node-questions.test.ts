import type { AskNodeRequest } from '@meridian/protocol'
import type { RegionView } from '@meridian/region'
import type { Channel } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import type { NodeRecord } from '@meridian/topology'
import { expect, it } from 'vitest'
import { NodeQuestions } from './node-questions.ts'

const SERVERS = ['s1', 's2', 's3']
const NODES = Array.from({ length: 300 }, (_, at) => ({ nodeId: `n${at}`, address: `n${at}:1` }) as NodeRecord)
const { signal } = new AbortController()

/** The first server asks all nodes both questions. @returns how many nodes each server has dialled */
async function dialled({ isLarge = true, older = '', late = '', isCut = false, nodes = NODES }): Promise<number[]> {
  const view = { nodes: new Map(nodes.map((node) => [node.nodeId, { node }])), nodeRecords: () => nodes }
  const called = SERVERS.map(() => new Set<string>())
  const servers = SERVERS.map((address, at): NodeQuestions => {
    const unary = async (to: string, request: AskNodeRequest): Promise<unknown> => {
      if (to === older) throw new MeridianError('VERSION_MISMATCH', 'no such service')
      if (to === late) throw new MeridianError('OUTCOME_UNKNOWN', 'deadline exceeded')
      const server = servers[SERVERS.indexOf(to)]
      if (server !== undefined) return await server.answer(request, signal)
      called[at]?.add(to)
      if (isCut) throw new MeridianError('UNAVAILABLE', 'nobody there')
      return { from: to, positions: [to] }
    }
    const channel = (to: string) =>
      ({ unary: (_service, _method, request) => unary(to, request as AskNodeRequest) }) as Channel
    const sources = { view: view as unknown as RegionView, pool: { channel }, isLarge: () => isLarge }
    return new NodeQuestions({ ...sources, address, servers: SERVERS })
  })
  for (const node of nodes) {
    if (isCut || servers[0]?.askerOf(node) === late) {
      await expect(servers[0]?.load(node, [], signal)).rejects.toThrow(MeridianError)
      continue
    }
    expect(await servers[0]?.load(node, [], signal)).toMatchObject({ from: node.address })
    expect(await servers[0]?.positions(node.address, [], signal)).toEqual([node.address])
  }
  return called.map(({ size }) => size)
}

it('each server of a large region dials a third of the nodes, and also those of a server that does not help', async () => {
  const [first = 0, second = 0, third = 0] = await dialled({})
  expect(first + second + third).toBe(NODES.length)
  expect(Math.max(first, second, third)).toBeLessThan(0.4 * NODES.length)
  expect(await dialled({ older: 's2' })).toEqual([first + second, 0, third])
})

it('a server does not dial a node that has not answered another server, or not in time', async () => {
  const [first = 0, second = 0, third = 0] = await dialled({})
  expect(await dialled({ isCut: true })).toEqual([first, second, third])
  expect(await dialled({ late: 's2' })).toEqual([first, 0, third])
})

it('a server itself asks the nodes of a small region, and those of a named pool', async () => {
  expect(await dialled({ isLarge: false })).toEqual([300, 0, 0])
  expect(await dialled({ nodes: NODES.map((node) => ({ ...node, pool: 'pg' }) as NodeRecord) })).toEqual([300, 0, 0])
})
