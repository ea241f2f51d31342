import { silentLogger, TlsIdentity } from '@meridian/loop'
import * as protocol from '@meridian/protocol'
import { ChannelPool } from '@meridian/rpc'
import type { Channel, MethodDefinition, ServiceDefinition } from '@meridian/rpc'
import { isMeridianError } from '@meridian/topology'

/** What somebody tries with the certificate in `folder`. */
export interface Theft {
  readonly folder: string
  /** `host:port` of a region server and a data node, or none. Each of their methods is called, with an empty request. */
  readonly targets: readonly string[]
  /** Calls with a request that could do harm. */
  readonly attacks?: readonly {
    readonly target: string
    /** Such as `StatusService/getStatus`. */
    readonly method: string
    readonly request: object
  }[]
}

export interface Loot {
  /** The methods that are not forbidden. */
  readonly possible: readonly string[]
  /** The code of the answer to each attack. */
  readonly answers: readonly string[]
}

const CALL_MS_MAX = 10_000

const methods = new Map(
  Object.entries(protocol).flatMap(([name, value]) => {
    if (!name.endsWith('ServiceDefinition')) return []
    const service = value as ServiceDefinition
    return Object.entries(service.methods).map(([method, definition]) => [
      `${service.fullName.split('.').at(-1)}/${method}`,
      { service, definition },
    ])
  }),
)

async function codeOf(channel: Channel, name: string, request: object): Promise<string> {
  const { service, definition } = methods.get(name) as { service: ServiceDefinition; definition: MethodDefinition }
  const whole = { ...definition.requestType.decode(new Uint8Array()), ...request }
  try {
    if (definition.responseStream) {
      const signal = AbortSignal.timeout(CALL_MS_MAX)
      for await (const _ of channel.stream(service, definition, whole, { signal })) break
    } else await channel.unary(service, definition, whole, { timeoutMs: CALL_MS_MAX })
    return 'OK'
  } catch (error) {
    if (isMeridianError(error)) return error.code
    throw error
  }
}

async function steal({ folder, targets, attacks = [] }: Theft): Promise<Loot> {
  using tls = await TlsIdentity.open(folder, silentLogger)
  await using pool = new ChannelPool({ tls })
  const tried = [...methods].map(async ([name, { service }]) => {
    const roles = protocol.servedBy(service.fullName)
    const serving = targets.filter((_, i) => roles.includes(i === 0 ? 'server' : 'node'))
    const codes = await Promise.all(serving.map((target) => codeOf(pool.channel(target), name, {})))
    return codes.every((code) => code === 'FORBIDDEN') ? [] : [name]
  })
  const possible = (await Promise.all(tried)).flat().toSorted()
  const answers: string[] = []
  for (const { target, method, request } of attacks) answers.push(await codeOf(pool.channel(target), method, request))
  return { possible, answers }
}

// A program for a host of its own. Prints the loot of each theft. Text like `5n` stands for a bigint.
const thefts: readonly Theft[] = JSON.parse(process.argv[2] ?? '', (_, value: unknown) =>
  typeof value === 'string' && /^\d+n$/.test(value) ? BigInt(value.slice(0, -1)) : value,
)
process.stdout.write(JSON.stringify(await Promise.all(thefts.map(steal))))
