import { rangeSample } from '@meridian/topology/testing'

/**
 * The parts of a server with the keyspace `shop`, whose home is `us` and whose standby is `eu`. Each agent and each other server
 * answers a call with the entry of `answers` that has the method's name.
 */
export function answeringServer(answers: Readonly<Record<string, object>>) {
  const range = { ...rangeSample(1), keyspace: 'shop', pool: 'shop', start: '', end: '', owner: 'us', standbys: ['eu'] }
  const channel = { unary: async (_: unknown, { name }: { name: string }) => answers[name] }
  const node = { pool: 'shop', status: 'up', abilities: ['relabel'], address: 'agent' }
  const regions = new Map(['us', 'eu'].map((region) => [region, { servers: [region] }]))
  const server = {
    globalView: { regions, ranges: { list: () => [range], find: () => range } },
    pool: { channel: () => channel },
    nodesOf: () => [node],
    wallMs: () => 0,
  }
  return { server, range, signal: new AbortController().signal }
}
