import { rm } from 'node:fs/promises'
import { isDeepStrictEqual } from 'node:util'
import { checkAnswersInTurn, claimsOn, eventsOf, judge, mergeHistories } from '@meridian/chaos'
import type { HistoryEvent, JudgedClaim } from '@meridian/chaos'
import type { HostClient, HostRegion } from '@meridian/chaos/drills'
import { startHosts, tempDir, waitFor, whyNoHosts } from '@meridian/testkit'
import type { Hosts } from '@meridian/testkit'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { HOST_NAMES, HostWorld, KEYSPACE, PREFIXES } from '../../support/host-world.ts'

// Three regions on three hosts, deployed as `docs/operating/regions.md` says. The tests cut links so that packets are lost
// silently, restart processes and delete disks. They share one world, in this order.

/** Longer than the others wait before they take over a region with a lease of 9 s, including an election at G. */
const SILENCE_MS = 17_000
/** If the program takes longer to start, the machine is too slow to restart a region within its lease. */
const PROGRAM_START_NS_MAX = 2e9
const WRITES_MS_MAX = 120_000
/**
 * A connection over a link that dropped packets must not wait until TCP repeats them, which takes up to two minutes. It
 * takes about 1.5 s when the machine is not busy.
 */
const HEALED_NS_MAX = 10e9
const TEST_MS_MAX = 300_000
/** The claims of the demo about what clients were told. */
const CLAIMS = new Set(['no-loss', 'declared', 'log-order', 'sample'])

const forbidden = await whyNoHosts()
const opened = new AsyncDisposableStack()
let hosts: Hosts
let world: HostWorld
let observer: HostClient
let writers: readonly HostClient[]

/** Prints a measurement. No test depends on it. */
const say = (text: string): void => void process.stdout.write(`${text}\n`)
const secondsSince = (t: number): string => `${((now() - t) / 1e9).toFixed(1)} s`

describe.skipIf(forbidden !== '')(`regions on hosts of their own${forbidden}`, { timeout: TEST_MS_MAX }, () => {
  beforeAll(async () => {
    const folder = opened.use(await tempDir('hosts-'))
    hosts = opened.use(await startHosts(HOST_NAMES))
    world = opened.use(await HostWorld.start(folder.path, hosts.list))
    const [first] = world.regions
    if (first === undefined) throw new Error('no regions')
    observer = opened.use(world.client('observe', first))
    await waitFor('the ranges to be open', () => eventsOf(observer.events, 'act').length > 0, {
      timeoutMs: 120_000,
      giveUp: observer.failed,
    })
    await startWriters('first')
  }, TEST_MS_MAX)

  afterEach(() => hosts.heal())

  afterAll(async () => {
    await opened.disposeAsync()
  })

  it('a running region passes the checks of its host', async () => {
    const verdicts = await world.region('eu-west').check()
    const unlessBusy = { 'disk speed': expect.any(String), 'open files': expect.any(String) }
    expect(verdicts).toEqual({
      ...Object.fromEntries(Object.keys(verdicts).map((check) => [check, 'ok'])),
      ...unlessBusy,
    })
    expect(Object.keys(verdicts)).toEqual(expect.arrayContaining(['listen', 'to us-east', 'clocks', 'settings']))
  })

  it('a region keeps its ranges when its host restarts all its processes', async ({ skip }) => {
    const region = world.region('ap-southeast')
    const before = owners()
    await region.down()
    const downAt = now()
    await region.up()
    await writes('of the region', () => served(['ap-southeast'], downAt, 'p'))
    say(`restarted: writes again ${secondsSince(downAt)} after the stop`)
    if (!isDeepStrictEqual(owners(), before)) {
      // A region that is silent for longer than its lease loses its ranges. That is correct.
      const askedAt = now()
      await region.meridian('--version')
      skip(now() - askedAt > PROGRAM_START_NS_MAX, `this machine is busy: a program starts in ${secondsSince(askedAt)}`)
    }
    expect(owners()).toEqual(before)
  })

  it('a region keeps its ranges when it loses only its link to the leader of the global tier', async () => {
    const [leader, region] = [world.region('us-east'), world.region('eu-west')]
    const before = owners()
    await world.leadFrom(leader)
    // Stop the region's voter for a moment. Then the region's server also connects to the leader, and the cut below
    // will silently drop what it sends there.
    await region.signal('eu-west-etcd-global', 'SIGSTOP')
    await renewed('eu-west')
    await region.signal('eu-west-etcd-global', 'SIGCONT')
    await renewed('eu-west')
    const beganMs = performance.now()
    await hosts.cut(leader.host, region.host)
    await waitFor('a long cut', () => performance.now() - beganMs > SILENCE_MS, {
      timeoutMs: 2 * SILENCE_MS,
      giveUp: () => (isDeepStrictEqual(owners(), before) ? undefined : `taken over: ${JSON.stringify(owners())}`),
    })
    await hosts.heal()
    const healed = now()
    await writes('over the link', () => served(['us-east'], healed, 'h') && served(['eu-west'], healed, 'a'))
    const tookNs = now() - healed
    say(`healed: writes over the link after ${(tookNs / 1e9).toFixed(1)} s, wanted within 3 s`)
    expect(tookNs).toBeLessThan(HEALED_NS_MAX)
    expect(owners()).toEqual(before)
  })

  it('a region whose store lost its data loses its ranges to standbys, and no client gets an empty answer', async () => {
    const region = world.region(rangeOf('p').owner)
    const store = `${region.id}-etcd-1`
    await region.signal(store, 'SIGSTOP')
    await rm(region.data(store), { recursive: true })
    // `region up` starts the store again, on an empty folder.
    await region.signal(store, 'SIGKILL')
    const lostAt = now()
    await writes('to its range', () => {
      const { owner, t } = rangeOf('p')
      return owner !== region.id && served(ids(), t, 'p')
    })
    say(`store lost: written elsewhere after ${secondsSince(lostAt)}`)
    expect(readOtherwise()).toEqual([])
  })

  it('after a change to a longer lease, each range still has only one owner at a time', async () => {
    const region = world.region(rangeOf('a').owner)
    const others = world.regions.filter((other) => other !== region)
    const [leader = region] = others
    await world.leadFrom(leader)
    expect(await region.meridian('config', 'set', 'regionLease', '12s')).toMatchObject({ code: 0 })
    const elsewhere = others.map(({ id }) => id)
    const owned = PREFIXES.filter((prefix) => rangeOf(prefix).owner === region.id)
    const cutAt = now()
    await Promise.all(others.map((other) => hosts.cut(region.host, other.host)))
    // One of the ranges may have only one standby: the region that has just lost its store and come back.
    await writes('to the ranges of the region that is cut off', () =>
      owned.every((prefix) => {
        const { owner, t } = rangeOf(prefix)
        return owner !== region.id && served(elsewhere, t, prefix)
      }),
    )
    say(`cut off: written elsewhere after ${secondsSince(cutAt)}`)
    await hosts.heal()
    const healed = now()
    await writes('of the region that was cut off', () => served([region.id], healed))
    const tookNs = now() - healed
    say(`healed: writes of the region everywhere after ${(tookNs / 1e9).toFixed(1)} s, wanted within 3 s`)
    expect(tookNs).toBeLessThan(HEALED_NS_MAX)
    const { verdict, why } = checkAnswersInTurn(history())
    expect(verdict, why).toBe('valid')
  })

  it('every acknowledged write can be read, or is reported by the region that lost it', async () => {
    await Promise.all(writers.map((writer) => writer[Symbol.asyncDispose]()))
    const [first] = world.regions
    if (first === undefined) throw new Error('no regions')
    let verdicts: readonly JudgedClaim[] = []
    await waitFor(
      'valid verdicts',
      async () => {
        const all = mergeHistories([history(), await world.client('read-all', first).ended()])
        const claims = claimsOn(KEYSPACE).filter(({ name }) => CLAIMS.has(name))
        verdicts = judge(claims, new Set(claims.flatMap(({ needs }) => needs)), all)
        return verdicts.every(({ verdict }) => verdict === 'valid')
      },
      { timeoutMs: 60_000, everyMs: 1000, diagnose: () => JSON.stringify(verdicts, undefined, 2) },
    )
  })

  it('a machine with an empty disk replaces a lost one, and no client gets an empty answer', async () => {
    await startWriters('again')
    const region = world.region(rangeOf('h').owner)
    const others = world.regions.filter((other) => other !== region).map(({ id }) => id)
    await region.down()
    const lostAt = now()
    const replaced = await world.replaceMachine(region)
    const up = region.up()
    await writes('to its range', () => served(others, lostAt, 'h'))
    await up
    await writes('of the region', () => served([region.id], lostAt))
    expect(await replaced.ended).toMatchObject({ code: 0 })
    expect(readOtherwise()).toEqual([])
  })

  it('a region that nobody knew takes the place of one that is gone for good, and no other restarts', async () => {
    await Promise.all(writers.map((writer) => writer[Symbol.asyncDispose]()))
    const gone = world.region('ap-southeast')
    const [other = gone] = world.regions.filter((region) => region !== gone)
    // The region that was replaced needs some time until it has copies again.
    await done(other, 'region', 'failover', gone.id, '--even-alive', '--dry-run')
    await gone.down()
    // Its voter may have led the global tier, which then answers nobody for a moment.
    await done(other, 'region', 'failover', gone.id, '--powered-off', '--yes')
    await done(other, 'region', 'remove', gone.id)
    const { region, command } = await world.join('us-west', gone)
    await region.up()
    expect(await command.ended).toMatchObject({ code: 0 })
    await startWriters('joined')
    expect(await other.meridian('range', 'transfer', `${KEYSPACE}/p`, '--to', region.id)).toMatchObject({ code: 0 })
    const movedAt = now()
    await writes('to the range of the new region', () => served(ids(), movedAt, 'p'))
    expect(rangeOf('p').owner).toBe(region.id)
  })

  it('a server whose file contradicts the shared settings does not start, and reports the reason', async () => {
    const [region] = world.regions
    if (region === undefined) throw new Error('no regions')
    await region.down()
    await world.set(['timing', 'maxClockOffset'], '900ms')
    await world.render([region])
    // It does not matter if `region up` reports success. Its log says why the server ended.
    const up = region.up().catch(() => {})
    await waitFor('the reason', () => region.log.includes('timing.maxClockOffset is 900ms'), {
      timeoutMs: WRITES_MS_MAX,
      diagnose: () => region.log,
    })
    await region.down()
    await up
  })
})

/** Gives a command until it succeeds. */
async function done(region: HostRegion, ...args: readonly string[]): Promise<void> {
  let why = ''
  const succeeds = async (): Promise<boolean> => {
    const { code, err } = await region.meridian(...args)
    if (code !== 0) say(`${args.join(' ')}: ${err.trim()}`)
    why = err
    return code === 0
  }
  await waitFor(args.join(' '), succeeds, { timeoutMs: WRITES_MS_MAX, everyMs: 1000, diagnose: () => why })
}

/** Starts one writer in each region and waits until each has written to all ranges. */
async function startWriters(life: string): Promise<void> {
  writers = world.regions.map((region) => opened.use(world.client('write-and-read', region, life)))
  await writes('of all regions to all ranges', () => served(ids()))
}

const ids = (): readonly string[] => world.regions.map(({ id }) => id)

const writes = (what: string, probe: () => boolean) =>
  waitFor(`writes ${what}`, probe, { timeoutMs: WRITES_MS_MAX, diagnose })

/** Waits until G has committed one more renewal of the region lease. */
async function renewed(region: string): Promise<void> {
  const count = () => eventsOf(observer.events, 'rl.commit').filter((commit) => commit.region === region).length
  const before = count()
  await waitFor(`${region} to renew its lease`, () => count() > before, { timeoutMs: 60_000, diagnose })
}

/** All events of all programs so far, in one order. They all use the clock of this machine. */
const history = (): HistoryEvent[] => mergeHistories([observer, ...writers].map(({ events }) => events))

/** Reads of the first written values that found another value, or none. */
const readOtherwise = () => eventsOf(history(), 'sample').filter(({ expected, found }) => found !== expected)

const now = (): number => Number(process.hrtime.bigint())

/**
 * True if each region wrote successfully to the range of `prefix`, or to all ranges, with a write sent after `from`.
 */
function served(regions: readonly string[], from = 0, prefix?: string): boolean {
  return regions.every((region) => {
    const at = world.regions.findIndex(({ id }) => id === region)
    const acknowledged = eventsOf(writers[at]?.events ?? [], 'write').filter(
      ({ status, t0 }) => status === 'ok' && t0 > from,
    )
    return (prefix === undefined ? PREFIXES : [prefix]).every((each) =>
      acknowledged.some(({ key }) => key.startsWith(`${each}/`)),
    )
  })
}

/** Owner and generation of each range, as G has committed them. */
function owners(): Record<string, string> {
  const commits = eventsOf(observer.events, 'g.commit')
  return Object.fromEntries(commits.map(({ range, owner, gen }) => [range, `${owner} g${gen}`]))
}

/** The newest commit of G about the range of a prefix. */
function rangeOf(prefix: string) {
  const commits = eventsOf(observer.events, 'g.commit')
  const found = commits.findLast(({ start, end }) => start <= prefix && (end === '' || prefix < end))
  if (found === undefined) throw new Error(`no range of ${prefix}`)
  return found
}

function diagnose(): string {
  const newest = (events: readonly HistoryEvent[]) => JSON.stringify(eventsOf(events, 'write').slice(-3))
  return [JSON.stringify(owners()), ...writers.map(({ events, failed }) => failed() ?? newest(events))].join('\n')
}
