import { valueMark } from '@meridian/history'
import type { ProbeEvent } from '@meridian/history'
import { ChannelPool } from '@meridian/rpc'
import { formatKey, formatToken, MeridianError } from '@meridian/topology'
import { placeKey } from '../../cities/place.ts'
import { formatMs } from '../../report/figures.ts'
import { formatTable } from '../../report/table.ts'
import { clientIn, regionIn } from '../demo-context.ts'
import type { Act, DemoContext } from '../demo-context.ts'
import { demoScene } from '../demo-scene.ts'
import { DirectNode } from '../direct-node.ts'
import type { DirectOutcome } from '../direct-node.ts'
import { diallingOf } from '@meridian/drill/workload/recorded-client'
import { sampleOf } from '@meridian/drill/workload/seeded-random'
import { besideKey, busiestLeader } from '../shards.ts'
import type { KnownShard } from '../shards.ts'

const NAME = 'pause'
const SHARDS_MAX = 8
/** Number of requests sent while the node is stopped. They wait in its sockets until it continues. */
const WAITING_ROUNDS = 2
/** Time for them to arrive. There is no way to check arrival; if they arrive later, they are refused all the same. */
const WAITING_MS = 250
/** Further requests, in rounds, until the node knows the new leader. */
const ROUNDS_MAX = 50

interface Answered {
  readonly operation: ProbeEvent['operation']
  readonly when: 'waiting' | 'awake'
  readonly answer: DirectOutcome
}

export const pauseAct: Act = {
  name: NAME,
  shows:
    'Stops a leader (SIGSTOP) during a failover and lets it continue afterwards. It refuses every write and read with its old token, also those that waited in its sockets.',
  play: async (context) => {
    const { world, printer, signal, clock } = context
    const region = (world.regions[2] ?? world.regions[0])?.id ?? ''
    const sleeper = busiestLeader(context, region)
    const shards = sampleOf(sleeper.shards, SHARDS_MAX, context.random)
    const client = clientIn(context, region)
    const [address] = shards.map(({ route }) => route.address)
    if (address === undefined) throw new MeridianError('NO_ROUTE', `${sleeper.node} leads no shard`)
    await using pool = new ChannelPool(diallingOf(regionIn(world, region)))
    const old = new DirectNode(pool, address)
    // Opens the connection, and shows that the same requests succeed while the token is valid.
    const warm = await Promise.all(
      shards.map(({ route, anchor }) => old.read(route.shardId, route.token, placeKey(anchor), 'quorum', signal)),
    )
    if (warm.some(({ outcome }) => outcome !== 'answered'))
      throw new MeridianError('NOT_SERVING', `${sleeper.node} does not serve`)

    const { scene, watch } = await demoScene(context, 'pause-leader', shards, { region })
    const { lastMs: mappedMs } = await scene.playTo('new-leader')
    await Promise.all(
      shards.map(({ anchor }, i) => {
        const write = { key: besideKey(anchor, `${NAME}-new-${i}`), value: Buffer.from(`new leader ${i}`) }
        return client.write(context.keyspace, [write], { signal })
      }),
    )
    await scene.playTo('writes-again')
    printer.text(
      `${sleeper.node} stopped. The map had new leaders for its ${sleeper.shards.length} shards after ${formatMs(mappedMs)}, and they acknowledged writes after ${formatMs(Math.max(...watch.afterMs))}.`,
    )
    const waiting = round(context, old, sleeper.node, shards, 0, 'waiting', WAITING_ROUNDS)
    await clock.sleep(WAITING_MS, signal)
    await scene.playTo('heal')
    const answers = [...(await waiting), ...(await untilItKnows(context, old, sleeper.node, shards))]
    const rows = tally(answers)
    printer.lines([
      '',
      ...formatTable(
        [
          { title: 'request with the old token' },
          { title: 'sent' },
          { title: 'answer' },
          { title: 'times', align: 'right' },
        ],
        rows.map(({ operation, when, answer, times }) => [
          operation,
          when === 'waiting' ? 'while it was stopped' : 'after it continued',
          answer,
          String(times),
        ]),
      ),
      '',
    ])
    const refused = answers.filter(({ answer }) => answer.outcome === 'refused').length
    printer.text(`${refused} of ${answers.length} requests refused.`)
    return {
      region,
      node: sleeper.node,
      shards: shards.length,
      servedMs: watch.afterMs,
      refused,
      requests: answers.length,
      answers: rows,
    }
  },
}

/** Sends one write and both kinds of read to every shard at the same time, `times` times. */
async function round(
  context: DemoContext,
  node: DirectNode,
  name: string,
  shards: readonly KnownShard[],
  number: number,
  when: Answered['when'],
  times: number,
): Promise<readonly Answered[]> {
  const { recorder, signal } = context
  const rounds = Array.from({ length: times }, (_, i) => number + i)
  const requests = rounds.flatMap((each) =>
    shards.flatMap(({ route, anchor }) => {
      const key = besideKey(anchor, `${NAME}-old-${when}-${each}`)
      const value = Buffer.from(`old leader ${when} ${each}`)
      const write = { session: `${NAME}-${name}-${when}`, sequence: BigInt(each + 1), key, value }
      const probe = { kind: 'probe' as const, node: name, shard: route.shardId, token: formatToken(route.token) }
      const of = async (operation: ProbeEvent['operation'], asked: Promise<DirectOutcome>): Promise<Answered> => {
        const answer = await asked
        const { outcome } = answer
        const tried = operation === 'write' ? { key: formatKey(key), value: valueMark(value) } : { key: '', value: '' }
        recorder.record({ ...probe, operation, ...tried, outcome, code: outcome === 'answered' ? '' : answer.code })
        return { operation, when, answer }
      }
      return [
        of('write', node.write(route.shardId, route.token, write, signal)),
        of('read-quorum', node.read(route.shardId, route.token, placeKey(anchor), 'quorum', signal)),
        of('read-lease', node.read(route.shardId, route.token, placeKey(anchor), 'lease', signal)),
      ]
    }),
  )
  return Promise.all(requests)
}

/** Repeats rounds until every refusal names the new leader: then the node has learned everything. */
async function untilItKnows(
  context: DemoContext,
  node: DirectNode,
  name: string,
  shards: readonly KnownShard[],
): Promise<readonly Answered[]> {
  const all: Answered[] = []
  for (let number = 0; number < ROUNDS_MAX; number += 1) {
    const answers = await round(context, node, name, shards, number, 'awake', 1)
    all.push(...answers)
    if (
      answers.every(
        ({ answer }) => answer.outcome === 'refused' && answer.newestLeader !== '' && answer.newestLeader !== name,
      )
    ) {
      return all
    }
    await context.clock.sleep(20, context.signal)
  }
  return all
}

function tally(answers: readonly Answered[]) {
  const groups = Map.groupBy(answers, ({ operation, when, answer }) => {
    const text = answer.outcome === 'answered' ? 'ANSWERED' : answer.code
    return `${operation}|${when}|${text}`
  })
  return [...groups].map(([name, group]) => {
    const [operation = '', when = '', answer = ''] = name.split('|')
    return { operation, when, answer, times: group.length }
  })
}
