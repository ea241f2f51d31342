import { Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import * as protocol from '@meridian/protocol'
import type { Channel, MethodDefinition, ServiceDefinition } from '@meridian/rpc'
import { isMeridianError } from '@meridian/topology'

const CALL_MS_MAX = 2000
const TEXTS = [
  '',
  'no-such-thing',
  '../..',
  '\0',
  'é'.repeat(300),
  'x'.repeat(3000),
  '😀'.repeat(600),
  `a${'😀'.repeat(600)}`,
]

const isService = (value: unknown): value is ServiceDefinition =>
  typeof value === 'object' && value !== null && 'fullName' in value && 'methods' in value
const OF_NODES = ['meridian.data.v1.DataService', 'meridian.data.v1.ReplicaService', 'meridian.region.v1.ShardService']
const exported: readonly unknown[] = Object.values(protocol)
const SERVICES: readonly ServiceDefinition[] = exported
  .filter(isService)
  .filter(({ fullName }) => !/\.(Route|Process)Service$/.test(fullName))
export const SERVER_SERVICES = SERVICES.filter(({ fullName }) => !OF_NODES.includes(fullName))
export const NODE_SERVICES = SERVICES.filter(({ fullName }) => OF_NODES.includes(fullName))

/**
 * Calls every method several times, with fields that are missing, too large or of no meaning.
 *
 * @param random from 0 to 1
 * @param own fields that are not garbage, in the requests that have them: a process gets past the door only with its own name
 * @returns the number of calls, and the methods that failed instead of refusing them
 */
export async function sendGarbage(
  channel: Channel,
  services: readonly ServiceDefinition[],
  random: () => number,
  own: object = {},
) {
  const failed = new Set<string>()
  let calls = 0
  const methods = services.flatMap((service) => Object.values(service.methods).map((method) => ({ service, method })))
  const send = async ({ service, method }: (typeof methods)[number]): Promise<void> => {
    const request = readableGarbage(method, random)
    // A field of the same name may be no text, and then is no name.
    for (const [name, text] of Object.entries(own))
      if (typeof Reflect.get(request, name) === 'string') Reflect.set(request, name, text)
    calls += 1
    try {
      if (method.responseStream) {
        const signal = AbortSignal.timeout(CALL_MS_MAX)
        await finished(Readable.from(channel.stream(service, method, request, { signal })).resume())
      } else await channel.unary(service, method, request, { timeoutMs: CALL_MS_MAX })
    } catch (error) {
      if (!isMeridianError(error) || error.code === 'INTERNAL') failed.add(`${method.name}: ${String(error)}`)
    }
  }
  for (let round = 0; round < 4; round += 1) await Promise.all(methods.map(send))
  return { calls, failed: [...failed] }
}

function readableGarbage({ requestType }: MethodDefinition, random: () => number): object {
  for (;;) {
    try {
      return Object(requestType.decode(Uint8Array.from(garbage(random, 2))))
    } catch {
      // The server would not read it either: `protocol/garbage.prop.test.ts`.
    }
  }
}

/** Fields 1 to 8 in the format of protobuf. */
function garbage(random: () => number, depth: number): readonly number[] {
  return Array.from({ length: 8 }, (_, field) => {
    const tag = (field + 1) * 8
    const kind = random()
    if (kind < 0.2) return []
    // 1, or 2^64 - 1.
    if (kind < 0.5) return [tag, ...(random() < 0.5 ? [1] : [...Array.from({ length: 9 }, () => 255), 1])]
    const inner = kind < 0.7 && depth > 0 ? garbage(random, depth - 1) : [...Buffer.from(textOf(random))]
    return [tag + 2, ...varint(inner.length), ...inner]
  }).flat()
}

const textOf = (random: () => number): string => TEXTS[Math.floor(random() * TEXTS.length)] ?? ''

export const varint = (value: number): readonly number[] =>
  value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))]
