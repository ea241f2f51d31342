import { RULES } from '@meridian/data-node/memory'
import { parseToken } from '@meridian/history'
import type { ReadRequest, ReadResponse, WriteRequest } from '@meridian/protocol'
import { toWireToken } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import { forgeries } from '../faults/schedule.ts'
import { again, nodesOf, pairsOf, serversOf } from './fault-plans.ts'
import type { Mutant } from './mutant.ts'

/** Kills and pauses that change leaders, and links that lose messages. */
const TURMOIL: NonNullable<Mutant['faults']> = (sim, random) => [
  ...again(sim, random, { kind: 'kill', targets: nodesOf(sim), everyMs: 6000, forMs: [500, 9000] }),
  ...again(sim, random, { kind: 'pause', targets: nodesOf(sim), everyMs: 9000, forMs: [7000, 10_000] }),
  ...again(sim, random, {
    kind: 'lossy-link',
    targets: pairsOf(sim),
    everyMs: 9000,
    forMs: [3000, 9000],
    amount: 0.2,
  }),
]

export const REPLICA_MUTANTS: readonly Mutant[] = [
  {
    name: 'promises-forged-tokens',
    breaks: 'a replica promises every higher token that somebody sends, also one that no region committed',
    killedBy: ['committed-tokens'],
    seeds: 2,
    bends: () => ({ rules: { checkPromise: (promised, offered) => RULES.checkPromise(promised, offered, offered) } }),
    faults: forgeries,
  },
  {
    name: 'epoch-alone',
    breaks: 'a replica compares only the epochs of tokens, not the generations',
    killedBy: ['ratchet', 'log-order'],
    seeds: 5,
    profile: { operatorPauseMs: 400, transferShare: 0.6 },
    bends: () => ({
      rules: {
        checkPromise: ({ epoch: promised }, { epoch: offered }) =>
          offered < promised ? 'refused' : offered === promised ? 'kept' : 'raised',
      },
    }),
    faults: TURMOIL,
  },
  {
    name: 'any-token-at-the-door',
    breaks: 'a node serves every second request with any token',
    killedBy: ['door'],
    seeds: 3,
    profile: { operatorPauseMs: 200, shardsPerRange: 1, keysPerRange: 4, workersPerRegion: 3, pauseMs: 2500 },
    bends: ({ node, random }) => ({
      request: (server, method, request) => {
        if (method !== 'DataService/Write' && method !== 'DataService/Read') return request
        // Without any refusal, nothing would be tested.
        if (random.chance(0.5)) return request
        // The codec of this method created it.
        const asked = request as WriteRequest | ReadRequest
        const own = node(server.process.name)
          ?.status()
          .shards.find(({ shardId }) => shardId === asked.shardId)?.token
        return own === undefined ? request : { ...asked, token: toWireToken(parseToken(own)) }
      },
    }),
    // Clients receive no changes while leaders change and come back.
    faults: (sim, random) => [
      ...again(sim, random, {
        kind: 'storm',
        targets: sim.plans.map(({ region }) => region),
        everyMs: 3000,
        forMs: [200, 600],
        amount: 1,
      }),
      ...sim.plans.flatMap(({ client }) =>
        serversOf(sim).flatMap((server) =>
          again(sim, random, {
            kind: 'cut',
            targets: [`${client}>${server}`],
            everyMs: 20_000,
            forMs: [12_000, 18_000],
          }),
        ),
      ),
    ],
  },
  {
    name: 'unknown-answered-as-failed',
    breaks: 'a request without an answer counts as one without effect',
    killedBy: ['failed'],
    seeds: 10,
    bends: () => ({
      error: (_, method, error) =>
        method === 'DataService/Write' && error.code === 'OUTCOME_UNKNOWN'
          ? new MeridianError('UNAVAILABLE', error.message)
          : error,
    }),
    faults: TURMOIL,
  },
  {
    name: 'answered-from-a-cache',
    breaks: 'a client returns a value from an earlier read',
    killedBy: ['registers', 'registers-search'],
    seeds: 5,
    bends: ({ random }) => {
      const known = new Map<string, ReadResponse>()
      return {
        received: (client, method, response) => {
          // The codec of this method created it.
          if (method !== 'DataService/Read' || (response as ReadResponse).outcome?.$case !== 'results') return response
          const before = known.get(client.process.name)
          known.set(client.process.name, response as ReadResponse)
          return before !== undefined && random.chance(0.05) ? before : response
        },
      }
    },
  },
]
