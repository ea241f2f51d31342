import { GlobalView } from '@meridian/global'
import { silentLogger, systemClock } from '@meridian/loop'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { Mirror } from '@meridian/store/mirror'
import { EVENT_PREFIXES } from '@meridian/topology'
import { expect, onTestFinished, test } from 'vitest'
import { appended, numbered } from './append-events.ts'
import { copiedEvents, pageFor } from './event-copies.ts'
import { EventLog } from './event-log.ts'
import { Cursor } from './event-position.ts'
import { firstHead, SLOTS } from './event-records.ts'
import { EventStore } from './event-store.ts'

const { signal } = new AbortController()

async function tier() {
  const opened = new AsyncDisposableStack()
  onTestFinished(() => opened.disposeAsync())
  const store = new MemoryStore(opened.use(new MemoryCluster()))
  const options = { prefixes: EVENT_PREFIXES, clock: systemClock, log: silentLogger, random: Math.random }
  return [store, opened.use(await Mirror.open(store, options, signal))] as const
}

async function region(): Promise<EventLog> {
  const [[globalStore, mirror], [regionStore, regionMirror]] = [await tier(), await tier()]
  const view = new GlobalView(mirror)
  const globalView = { mirror, record: (key: string) => view.record(key), payloads: view.payloads }
  const tiers = { globalStore, globalView, regionStore, regionMirror }
  return new EventLog(new EventStore(tiers, systemClock))
}

function publish(log: EventLog, source: string, type: string, wallMs: number, count = 1) {
  const head = { ...(log.heads.get(source) ?? firstHead('')), revision: BigInt(wallMs) }
  const events = Array.from({ length: count }, () => ({ type, wallMs }))
  return log.store.commit(() => appended(log, source, head, numbered(log, source, events, wallMs)), signal)
}

/** One page. Returns whether there are more. */
async function copy(from: EventLog, to: EventLog, only = ''): Promise<boolean> {
  const page = pageFor(from, new Cursor(to.all), '')
  await to.store.commit(() => copiedEvents(to, page, only), signal)
  return page.more
}

const ids = (log: EventLog): string[] => log.all.map(({ id }) => id)

test('a region that was away for long copies in pages, and knows what it has missed', async () => {
  const [eu, us] = [await region(), await region()]
  await publish(eu, 'eu', 'node.stopped', 1)
  await copy(eu, us)
  const reader = us.end
  await publish(eu, 'eu', 'node.dead', 2)
  for (let at = 0; at < SLOTS; at += 100) await publish(eu, 'eu', 'leader.changed', 3 + at, 100)
  while (await copy(eu, us)) expect(us.heads.get('eu')?.revision).toBe(1n)
  expect(ids(us)).toEqual(ids(eu))
  expect(us.heads.get('eu')?.revision).toBe(403n)
  expect(us.missed(reader, () => true)).toMatchObject([{ type: 'node.dead' }])
  expect(copiedEvents(us, pageFor(eu, us.end, ''), '')).toEqual([])
})

test('a change of the global tier that two senders have published is one event', async () => {
  const [eu, us] = [await region(), await region()]
  for (const log of [eu, us]) await publish(log, 'global', 'owner.changed', 5)
  await publish(us, 'global', 'region.lost', 6)
  await Promise.all([copy(eu, us), copy(us, eu)])
  expect(ids(eu)).toEqual(ids(us))
  expect(ids(eu)).toHaveLength(2)
})

test('an event comes after those that its publisher had, even if its clock is behind', async () => {
  const [eu, us] = [await region(), await region()]
  await publish(us, 'us', 'node.dead', 900)
  await copy(us, eu)
  await publish(eu, 'eu', 'node.dead', 700)
  expect(eu.all.map(({ source }) => source)).toEqual(['us', 'eu'])
})

test('a confined region is believed only about itself', async () => {
  const [confined, us] = [await region(), await region()]
  await publish(confined, 'global', 'region.lost', 1)
  for (const source of ['us', 'ap']) await publish(confined, source, 'node.dead', 2)
  await copy(confined, us, 'ap')
  expect(us.all.map(({ source, seen }) => [source, seen?.id])).toEqual([['ap', '0']])
  expect([...us.heads.keys()]).toEqual(['ap'])
})
