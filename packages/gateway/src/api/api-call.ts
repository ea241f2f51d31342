import type { IncomingHttpHeaders } from 'node:http'
import { RegionCalls } from '@meridian/client'
import { ruleOf, servedBy } from '@meridian/protocol'
import type { Rule } from '@meridian/protocol'
import { methodPath } from '@meridian/rpc'
import type { Caller, MethodDefinition, ServiceDefinition } from '@meridian/rpc'
import { MeridianError, quoted } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { ApiHost } from './api-host.ts'
import { badField } from './json.ts'
import type { Fields } from './json.ts'
import type { Visitor } from './visitor.ts'

/** A method as the gate and the channels know it. */
export interface Target {
  readonly service: ServiceDefinition
  readonly method: MethodDefinition
  readonly path: string
  readonly rule: Rule | undefined
}

export function targetOf(service: ServiceDefinition, methodName: string): Target {
  const [name, method] = Object.entries(service.methods).find(([, each]) => each.name === methodName) ?? []
  if (name === undefined || method === undefined) throw new Error(`${service.fullName} has no method ${methodName}`)
  return { service, method, path: methodPath(service, method), rule: ruleOf(service.fullName, name) }
}

export interface CallLimits {
  readonly signal: AbortSignal
  readonly timeoutMs: number
}

/** One call that the gate has let in. It is answered here, or by the process that it belongs to, which decides again. */
export class ApiCall {
  readonly caller: Caller | undefined
  readonly visitor: Visitor
  readonly #host: ApiHost
  readonly #target: Target
  readonly #headers: IncomingHttpHeaders

  private constructor(host: ApiHost, target: Target, visitor: Visitor, headers: IncomingHttpHeaders, caller?: Caller) {
    this.caller = caller
    this.visitor = visitor
    this.#host = host
    this.#target = target
    this.#headers = headers
  }

  /** @throws MeridianError as `CallGate.admit` */
  static async admit(host: ApiHost, target: Target, visitor: Visitor, headers: IncomingHttpHeaders): Promise<ApiCall> {
    const caller = await host.gate.admit(target.path, visitor.certificate, visitor, target.rule)
    return new ApiCall(host, target, visitor, headers, caller)
  }

  /** A further call of the same request. */
  another(target = this.#target): Promise<ApiCall> {
    return ApiCall.admit(this.#host, target, this.visitor, this.#headers)
  }

  async unary(request: Fields, { signal, timeoutMs }: CallLimits): Promise<Fields> {
    const { gate, pool, advertise } = this.#host
    const { service, method, path } = this.#target
    const { caller, visitor } = this
    const forwarding = { caller, reason: visitor.reason }
    const answer = await this.#atItsProcess(request, (address): Promise<unknown> =>
      address === advertise
        ? gate.unary(path, request, { ...visitor, caller, signal })
        : pool.channel(address).unary(service, method, request, { signal, timeoutMs, forwarding }),
    )
    return answer as Fields
  }

  async *stream(request: Fields, signal: AbortSignal): AsyncGenerator<Fields> {
    const { gate, pool, advertise } = this.#host
    const { service, method, path } = this.#target
    const { caller, visitor } = this
    const forwarding = { caller, reason: visitor.reason }
    // Until the first message, another server can be asked.
    const { first, rest } = await this.#atItsProcess(request, async (address) => {
      const messages =
        address === advertise
          ? gate.stream(path, request, { ...visitor, caller, signal })
          : pool.channel(address).stream(service, method, request, { signal, forwarding })
      const iterator: AsyncIterator<unknown> = messages[Symbol.asyncIterator]()
      return { first: await iterator.next(), rest: iterator }
    })
    try {
      for (let next = first; next.done !== true; next = await rest.next()) yield next.value as Fields
    } finally {
      await rest.return?.()
    }
  }

  #atItsProcess<T>(request: Fields, send: (address: string) => Promise<T>): Promise<T> {
    const { region: own, advertise, pool, serversOf } = this.#host
    const node = this.#node()
    if (node !== undefined) return send(node)
    const region = this.#askedRegion() ?? this.#namedRegion(request) ?? own
    const calls = new RegionCalls(
      pool,
      () => [advertise],
      (of) => serversOf(of) ?? [],
    )
    return calls.call(undefined, send, region === own ? undefined : region)
  }

  #node(): string | undefined {
    const { service, method } = this.#target
    const id = this.#headers['meridian-node']
    const roles = servedBy(service.fullName)
    if (typeof id !== 'string') {
      if (roles.includes('server')) return undefined
      throw badField('Meridian-Node', `is needed: nodes answer ${method.name}, so this header must have the id of one`)
    }
    if (!roles.includes('node')) throw badField('Meridian-Node', `is not possible: only servers answer ${method.name}`)
    const node = this.#host.nodeOf(id)
    if (node !== undefined) return node.address
    throw new MeridianError('NODE_UNKNOWN', `no node ${quoted(id)} is known`, { details: { field: 'Meridian-Node' } })
  }

  #askedRegion(): RegionId | undefined {
    const region = this.#headers['meridian-region']
    if (typeof region !== 'string') return undefined
    if (region === this.#host.region || this.#host.serversOf(region) !== undefined) return region as RegionId
    const details = { field: 'Meridian-Region' }
    throw new MeridianError('REGION_UNKNOWN', `the cluster has no region ${quoted(region)}`, { details })
  }

  /** Other calls about a whole region are decided in the global tier, and must work while that region is lost. */
  #namedRegion({ from, nodeId = from, shardId, rangeId, region }: Fields): RegionId | undefined {
    const { nodeOf, ownerOf, ownerOfShard, serversOf } = this.#host
    const { service, rule } = this.#target
    if (rule?.region !== 'own' && !/\.(Fault|NodeOperation)Service$/.test(service.fullName)) return undefined
    if (typeof region === 'string' && serversOf(region) !== undefined) return region as RegionId
    if (service.fullName.endsWith('.FaultService')) return undefined
    const ofNode = typeof nodeId === 'string' && nodeId !== '' ? nodeOf(nodeId)?.region : undefined
    if (ofNode !== undefined) return ofNode
    if (typeof shardId === 'string' && shardId !== '') return ownerOfShard(shardId)
    return typeof rangeId === 'number' ? ownerOf(rangeId) : undefined
  }
}
