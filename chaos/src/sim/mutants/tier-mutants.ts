import { GLOBAL_TIER } from '@meridian/history'
import { Envelope } from '@meridian/protocol'
import type { ReadResponse, WriteResponse } from '@meridian/protocol'
import {
  decodePage,
  decodeRange,
  encodePage,
  encodeRange,
  epoch,
  generation,
  NEXT_RANGE_ID_KEY,
  NODE_PREFIX,
  PAGE_PREFIX,
  RANGE_PREFIX,
  RENEWALS_KEY,
  revision,
  STAMP_KEY,
} from '@meridian/topology'
import { NEXT_RELEASE, withoutExtensions, withoutLaterField } from '../cluster/next-release.ts'
import { upgrades } from '../faults/schedule.ts'
import { again, nodesOf, pairsOf, serversOf } from './fault-plans.ts'
import type { Mutant } from './mutant.ts'
import { puts, withoutGuards, withPlainPuts, withValues } from './txn-bends.ts'

const ELECTION_PREFIX = '/elect/'
const OPERATION_PREFIX = '/op/'

export const TIER_MUTANTS: readonly Mutant[] = [
  {
    name: 'controller-without-election',
    breaks: 'a controller commits without a check that it is still elected',
    killedBy: ['controllers'],
    seeds: 30,
    firstSeed: 4,
    profile: { serversPerRegion: 2 },
    bends: () => ({
      txn: (_, __, txn) =>
        withoutGuards(txn, (guard) => guard.key.startsWith(ELECTION_PREFIX) && !puts(txn, ELECTION_PREFIX)),
    }),
    faults: (sim, random) =>
      // Slightly longer than an election lease, so that the returning process does not know yet that it was replaced.
      again(sim, random, { kind: 'pause', targets: serversOf(sim), everyMs: 2500, forMs: [3700, 5700] }),
  },
  {
    name: 'ceiling-forgotten',
    breaks: 'a restarted server forgets the upper bound of its earlier stamps',
    killedBy: ['clock-sanity'],
    seeds: 5,
    firstSeed: 2,
    bends: () => ({ ceiling: (_, ceiling) => ({ ...ceiling, load: () => 0 }) }),
    faults: (sim, random) => [
      ...again(sim, random, {
        kind: 'clock-jump',
        targets: serversOf(sim),
        everyMs: 6000,
        forMs: [8000, 12_000],
        amount: -2000,
      }),
      ...again(sim, random, { kind: 'kill', targets: serversOf(sim), everyMs: 2000, forMs: [300, 1500] }),
    ],
  },
  {
    name: 'epoch-not-raised',
    breaks: 'a shard gets another leader without a new epoch',
    killedBy: ['one-leader'],
    seeds: 5,
    bends: () => ({
      txn: (_, __, txn) =>
        withValues(txn, PAGE_PREFIX, (___, value) => {
          const page = decodePage(value)
          const shards = page.shards.map((shard) => ({ ...shard, epoch: epoch(1n) }))
          return encodePage({ ...page, shards })
        }),
    }),
    faults: (sim, random) =>
      again(sim, random, { kind: 'kill', targets: nodesOf(sim), everyMs: 6000, forMs: [500, 9000] }),
  },
  {
    name: 'generation-of-its-own',
    breaks: 'a region commits its shards under a generation that G did not give to it',
    killedBy: ['subordination'],
    seeds: 3,
    bends: () => ({
      txn: (_, __, txn) =>
        withValues(txn, PAGE_PREFIX, (___, value) => {
          const page = decodePage(value)
          return encodePage({ ...page, generation: generation(page.generation + 100n) })
        }),
    }),
  },
  {
    name: 'generation-not-raised',
    breaks: 'a range changes its owner or bounds without a new generation',
    killedBy: ['generations'],
    seeds: 5,
    bends: () => ({
      txn: (_, store, txn) =>
        store !== 'g'
          ? txn
          : withValues(txn, RANGE_PREFIX, (__, value) => {
              const range = decodeRange(value)
              const lower = range.generation > 1n ? range.generation - 1n : range.generation
              return encodeRange({ ...range, generation: generation(lower) })
            }),
    }),
  },
  {
    name: 'merge-left-plus-one',
    breaks: 'a merged range gets the generation of its left half plus one, whatever its right half had',
    killedBy: ['generations'],
    seeds: 5,
    profile: { operatorPauseMs: 300 },
    bends: ({ store }) => ({
      txn: (_, tier, txn) => {
        const removes = txn.operations.some(({ kind, key }) => kind === 'delete' && key.startsWith(RANGE_PREFIX))
        if (tier !== GLOBAL_TIER || !removes) return txn
        return withValues(txn, RANGE_PREFIX, (key, value) => {
          const before = store(tier).cluster.history.at(key)
          if (before === undefined) return value
          const left = decodeRange(before.value).generation
          return encodeRange({ ...decodeRange(value), generation: generation(left + 1n) })
        })
      },
    }),
    faults: () => [],
  },
  {
    name: 'unknown-fields-dropped',
    breaks: 'a process drops the fields of a range record that it does not know',
    killedBy: ['kept-fields'],
    seeds: 5,
    profile: { transferShare: 0.5 },
    bends: () => ({
      txn: (life, _, txn) => (life.release === NEXT_RELEASE ? txn : withoutLaterField(txn)),
    }),
    faults: upgrades,
  },
  {
    name: 'page-extensions-dropped',
    breaks: 'a process drops the extensions of a page that it does not know',
    killedBy: ['kept-fields'],
    seeds: 5,
    bends: () => ({
      txn: (life, _, txn) => (life.release === NEXT_RELEASE ? txn : withoutExtensions(txn)),
    }),
    faults: upgrades,
  },
  {
    name: 'ranges-not-compared',
    breaks: 'an ownership change is committed without a check that the ranges are unchanged',
    killedBy: ['one-owner', 'generations'],
    seeds: 30,
    profile: { operatorPauseMs: 120 },
    bends: () => ({
      txn: (_, store, txn) => (store === 'g' ? withoutGuards(txn, ({ key }) => key.startsWith(RANGE_PREFIX)) : txn),
    }),
    faults: () => [],
  },
  {
    name: 'stamps-not-merged',
    breaks: 'processes ignore the timestamps in messages, feed and stores',
    killedBy: ['causality'],
    seeds: 3,
    bends: () => ({ deafTo: ['messages', 'feed', 'stores'] }),
    faults: () => [],
  },
  {
    name: 'deaf-to-messages',
    breaks: 'processes ignore the timestamps in messages from other processes',
    killedBy: ['causality'],
    // The receiver already knows most stamps in messages from a store or the feed.
    seeds: 20,
    firstSeed: 46,
    bends: () => ({ deafTo: ['messages'] }),
    faults: () => [],
  },
  {
    name: 'deaf-to-feed',
    breaks: 'processes ignore the timestamps in the feed',
    killedBy: ['causality'],
    seeds: 6,
    bends: () => ({ deafTo: ['feed'] }),
    faults: () => [],
  },
  {
    name: 'deaf-to-stores',
    breaks: 'processes ignore the timestamps in stores',
    killedBy: ['causality'],
    seeds: 6,
    firstSeed: 4,
    bends: () => ({ deafTo: ['stores'] }),
    faults: () => [],
  },
  {
    name: 'stamp-not-compared',
    breaks: 'a commit is made without a comparison of its stamp with the last one',
    killedBy: ['stamp-order'],
    seeds: 10,
    profile: { operatorPauseMs: 250 },
    bends: () => ({ txn: (_, __, txn) => withPlainPuts(withoutGuards(txn, ({ key }) => key === STAMP_KEY)) }),
  },
  {
    name: 'overtaken-stamp-written',
    breaks: 'a commit of G that was overtaken writes its own stamp over the greater one',
    killedBy: ['stamp-order'],
    seeds: 10,
    profile: { operatorPauseMs: 250 },
    bends: () => ({ txn: (_, __, txn) => withPlainPuts(txn) }),
    faults: () => [],
  },
  {
    name: 'id-block-not-recorded',
    breaks: 'a server takes a block of range ids, and /next-range-id does not show it',
    killedBy: ['generations'],
    seeds: 10,
    profile: { operatorPauseMs: 100 },
    bends: () => ({
      txn: (_, __, txn) =>
        withValues(txn, NEXT_RANGE_ID_KEY, (___, value) => {
          const ids = txn.operations.flatMap((each) =>
            each.kind === 'put' && each.key.startsWith(RANGE_PREFIX) ? [decodeRange(each.value).rangeId] : [],
          )
          const after = Math.max(...ids) + 1
          return ids.length > 1 && Number(String(value)) > after ? Buffer.from(String(after)) : value
        }),
    }),
    faults: () => [],
  },
  {
    name: 'acknowledged-and-not-committed',
    breaks: 'an ownership change is acknowledged although the store did not commit it',
    killedBy: ['metadata-writes', 'metadata'],
    seeds: 5,
    bends: ({ random }) => ({
      outcome: (_, store, txn) =>
        store.name === 'g' && puts(txn, OPERATION_PREFIX) && random.chance(0.2)
          ? { committed: true, revision: revision(store.cluster.revision + 1n) }
          : undefined,
    }),
  },
  {
    name: 'reads-of-the-past',
    breaks: 'a linearizable read is answered with an old state of one member',
    killedBy: ['metadata', 'metadata-search'],
    seeds: 40,
    firstSeed: 12,
    profile: { operatorPauseMs: 150 },
    bends: () => ({
      readAt: (_, store) => {
        const { revision: head } = store.cluster
        return store.name === 'g' && head > 60n ? head - 40n : undefined
      },
    }),
    faults: (sim, random) =>
      again(sim, random, {
        kind: 'slow-link',
        targets: pairsOf(sim),
        everyMs: 3000,
        forMs: [3000, 6000],
        amount: 1500,
      }),
  },
  {
    name: 'silence-is-no-reason',
    breaks: 'a silent node keeps its shards for ever',
    killedBy: ['node-failover'],
    seeds: 10,
    firstSeed: 2,
    bends: () => ({
      outcome: (_, store, txn) =>
        store.name !== 'g' && puts(txn, NODE_PREFIX) && txn.guards.some(({ key }) => key === RENEWALS_KEY)
          ? { committed: false, revision: store.cluster.revision, records: [] }
          : undefined,
    }),
    faults: (sim, random) => {
      const [target] = [random.pick(nodesOf(sim))]
      return [{ kind: 'kill', target, atMs: 5000, forMs: 30_000, amount: 0 }]
    },
  },
  {
    name: 'beacon-of-the-past',
    breaks: 'a beacon has the first position of the publisher, so that lost messages are not noticed',
    killedBy: ['commit-seen'],
    seeds: 20,
    // A later message, or a refusal, would also reveal the lost message.
    profile: { operatorPauseMs: 60_000, pauseMs: 10_000, timing: { balanceAfterMs: Infinity } },
    bends: ({ random }) => {
      const first = new Map<string, { readonly revision: bigint; readonly digest: string }>()
      return {
        feed: (payload) => {
          const { body } = Envelope.decode(payload)
          // NATS may lose any update. With true beacons, every map still has each commit in time.
          if (body?.$case === 'update' && random.chance(0.5)) return undefined
          if (body?.$case !== 'beacon') return payload
          const { stream, revision: at, digest } = body.value
          const begun = first.get(stream) ?? { revision: at, digest }
          first.set(stream, begun)
          return Envelope.encode({ body: { $case: 'beacon', value: { ...body.value, ...begun } } }).finish()
        },
      }
    },
    // One change of a region, and none after it.
    faults: (sim, random) => [
      { kind: 'kill', target: random.pick(nodesOf(sim)), atMs: 11_000, forMs: 1500, amount: 0 },
    ],
  },
  {
    name: 'refusal-without-record',
    breaks: 'a refusal has no newer record, so that the client repeats the same request',
    killedBy: ['redirects'],
    seeds: 10,
    // Drops most updates of the feed, which would soon bring the newer record.
    bends: ({ random }) => ({
      feed: (payload) =>
        Envelope.decode(payload).body?.$case === 'update' && random.chance(0.7) ? undefined : payload,
      received: (_, method, response) => {
        if (method !== 'DataService/Read' && method !== 'DataService/Write') return response
        // The codec of this method created it.
        const { outcome } = response as ReadResponse | WriteResponse
        if (outcome?.$case !== 'refusal') return response
        return { outcome: { $case: 'refusal', value: { ...outcome.value, newest: undefined } } }
      },
    }),
    profile: { pauseMs: 60, operatorPauseMs: 400 },
    faults: () => [],
  },
]
