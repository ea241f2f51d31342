import { AUTHORITY_ROLE } from '@meridian/global'
import { eventsOf, GLOBAL_TIER } from '@meridian/history'
import { parseTimestamp } from '@meridian/hlc'
import { electionPrefix } from '@meridian/store'
import { encodeStamp, STAMP_KEY } from '@meridian/topology'
import { expect, it } from 'vitest'
import { addressOf, PROFILES } from './cluster/plan.ts'
import type { SimCluster } from './cluster/sim-cluster.ts'
import type { Processes } from './cluster/start.ts'
import { EPOCH_MS } from './kernel/machine.ts'
import { runSeed } from './run-seed.ts'

/** Long, because the machine may be busy with other work. */
const TEST_MS_MAX = 300_000
const PROFILE = { ...PROFILES.small, faultyMs: 25_000, healedMs: 1000, operatorPauseMs: 400, workersPerRegion: 1 }
const WRONG_MS = 8 * 3_600_000
const FAULT_AT_MS = 10_000

/** Runs a cluster with one fault. Returns who stamped commits from `sinceMs` on, and the stamps that are hours wrong. */
async function run(sinceMs: number, fault: (sim: SimCluster, processes: Processes, servers: string[]) => void) {
  const servers: string[] = []
  const { failures, history } = await runSeed(1, PROFILE, {
    faults: [],
    trace: (sim, processes) => {
      servers.push(...sim.plans.flatMap((plan) => plan.servers))
      sim.scheduler.after(FAULT_AT_MS, 'wrong clock', () => fault(sim, processes, servers))
    },
  })
  expect(failures).toEqual([])
  const stampersOf = (kind: 'g.commit' | 'e.commit') => {
    const stamps = eventsOf(history, kind).flatMap(({ stamp }) => (stamp === '' ? [] : [parseTimestamp(stamp)]))
    expect(stamps.filter(({ wallMs }) => Math.abs(wallMs - EPOCH_MS) > WRONG_MS / 2)).toEqual([])
    return new Set(stamps.filter(({ wallMs }) => wallMs > EPOCH_MS + sinceMs).map(({ origin }) => origin))
  }
  return { servers, global: stampersOf('g.commit'), regional: stampersOf('e.commit') }
}

it.each([
  ['jumps ahead', WRONG_MS, false],
  ['is behind at its start', -WRONG_MS, true],
])(
  'the elected server commits nothing if its clock %s, and another one takes its role',
  async (_, byMs, restarts) => {
    const elected: string[] = []
    const { servers, global } = await run(FAULT_AT_MS + 1000, (sim, processes, names) => {
      const wrong = authorityOf(sim, names)
      elected.push(wrong)
      sim.process(wrong).machine.stepWall(byMs)
      if (restarts) processes.stop(wrong)
      sim.scheduler.after(12_000, 'look', () => elected.push(authorityOf(sim, names)))
    })
    expect(global).toEqual(new Set(servers.filter((name) => name !== elected[0])))
    expect(new Set(elected).size).toBe(2)
  },
  TEST_MS_MAX,
)

it(
  'the elected server keeps its role if its clock agrees with the others after a jump',
  async () => {
    const terms: bigint[] = []
    const { servers, global } = await run(FAULT_AT_MS + 8000, (sim, _, names) => {
      const look = () => terms.push(electionOf(sim).createRevision)
      look()
      for (const machine of new Set(names.map((name) => sim.process(name).machine))) machine.stepWall(2700)
      sim.scheduler.after(12_000, 'look', look)
    })
    expect(terms).toEqual([terms[0], terms[0]])
    expect(global).toEqual(new Set(servers))
  },
  TEST_MS_MAX,
)

it(
  'all servers commit again soon after stamps and a ceiling from a wrong clock were stored',
  async () => {
    const { servers, global, regional } = await run(FAULT_AT_MS + 8000, (sim, processes, [name = '']) => {
      const { life, region } = sim.process(name)
      if (life === undefined) throw new Error(`assertion: ${name} does not run`)
      const wallMs = EPOCH_MS + WRONG_MS
      sim.ceilingOf(life, () => {}).save(wallMs)
      const put = { kind: 'put', key: STAMP_KEY, value: encodeStamp({ wallMs, counter: 0, origin: name }) } as const
      const stored = [GLOBAL_TIER, region].map((tier) =>
        sim.openStore(tier, life).txn({ guards: [], operations: [put] }),
      )
      void Promise.all(stored).then(() => processes.stop(name))
    })
    expect([global, regional]).toEqual([new Set(servers), new Set(servers)])
  },
  TEST_MS_MAX,
)

function electionOf(sim: SimCluster) {
  const { history } = sim.store(GLOBAL_TIER).cluster
  const candidates = history.list(electionPrefix(AUTHORITY_ROLE), history.revision)
  const [first] = candidates.toSorted((a, b) => Number(a.createRevision - b.createRevision))
  if (first === undefined) throw new Error('assertion: no server campaigns')
  return first
}

function authorityOf(sim: SimCluster, servers: readonly string[]): string {
  const elected = servers.find((name) => addressOf(name) === Buffer.from(electionOf(sim).value).toString())
  if (elected === undefined) throw new Error('assertion: no server is elected')
  return elected
}
