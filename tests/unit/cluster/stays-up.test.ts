import { OwnershipServiceDefinition, StatusServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { seededRandom, seedOf, waitFor } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { sendAwkwardText } from '../../support/awkward-calls.ts'
import { NODE_SERVICES, SERVER_SERVICES } from '../../support/garbage-calls.ts'
import { NODE, REGION, startMemoryRegion } from '../../support/memory-region.ts'

const CALL = { timeoutMs: 30_000 }

it('a side duty that throws is retried and shows in health, and the server stays ready', async () => {
  let throws = 0
  await using region = await startMemoryRegion((store) =>
    Object.assign(store, { members: () => Promise.reject(new TypeError(`bug ${(throws += 1)}`)) }),
  )
  const failing = () => region.sources.facts()?.failingDuties?.find(({ duty }) => duty === 'voters')
  const first = await waitFor('a failure', failing, CALL)
  await waitFor('another attempt', () => region.fatal.length > 0 || failing()?.reason !== first.reason, CALL)
  expect(region.fatal).toEqual([])
  expect(region.sources.readiness()).toEqual({
    isReady: true,
    notes: expect.arrayContaining([expect.stringMatching(/^side duty "voters" fails and is retried: bug \d+$/)]),
  })
  const { failingDuties } = await clientOf(StatusServiceDefinition, region.server).getStatus({}, CALL)
  expect(failingDuties.map(({ duty }) => duty)).toContain('voters')
}, 120_000)

it('awkward text in any field of any call is accepted or refused, and ends nothing', async () => {
  await using region = await startMemoryRegion()
  await clientOf(OwnershipServiceDefinition, region.server).createKeyspace(
    { operation: 'first', keyspace: 'places', owner: REGION, standbys: [] },
    CALL,
  )
  const random = seededRandom(seedOf('awkward text'))
  let operations = 0
  const usual = (field: string): string => {
    if (field.startsWith('operation')) return `op-${(operations += 1)}`
    if (/address|servers/i.test(field)) return region.node.address
    return USUAL.find(([name]) => name.test(field))?.[1] ?? 'a'
  }
  const options = { random: () => random.next(), usual }
  const node = await sendAwkwardText(region.node, NODE_SERVICES, options)
  const server = await sendAwkwardText(region.server, SERVER_SERVICES, options)
  expect([...node.tried, ...server.tried]).toEqual(
    expect.arrayContaining(['GrantRoles.subject', 'RegisterNode.value', 'AssignRanges.standbys', 'Write.key']),
  )
  expect([...node.failed, ...server.failed]).toEqual([])
  expect({ fatal: region.fatal, errors: region.errors }).toEqual({ fatal: [], errors: [] })
  expect(await clientOf(StatusServiceDefinition, region.server).getStatus({}, CALL)).toMatchObject({ unreadable: [] })
}, 300_000)

/** By the name of a field. */
const USUAL: readonly (readonly [RegExp, string])[] = [
  [/keyspace/i, 'places'],
  [/shard/i, '1.0'],
  [/region|owner|standby|spare/i, REGION],
  [/node|leader|replicas|^from$|^to$/i, NODE],
  [/^subject/, 'user:alice'],
  [/^roles?$/, 'viewer'],
  [/^permissions/, 'range:*'],
  [/^stream/, 'g'],
]
