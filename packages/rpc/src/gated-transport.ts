import type { Clock } from '@meridian/loop'
import {
  DataServiceDefinition,
  FaultServiceDefinition,
  FaultTargetServiceDefinition,
  NodeServiceDefinition,
} from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import type { Channel } from './channel.ts'
import type { ServiceDefinition } from './definition.ts'
import type { FaultGate } from './fault-gate.ts'
import type { AnyHandler, Call, Service } from './service.ts'
import type { Transport } from './transport.ts'

/** A loop that tries again at once must not block its process, ms. */
const REFUSED_MS = 20

const isDoor = (service: ServiceDefinition): boolean =>
  service === FaultServiceDefinition || service === FaultTargetServiceDefinition

const cutOff = (): MeridianError => new MeridianError('UNAVAILABLE', 'cut off by the fault of a drill')

/** What a call gets that a cut process does not send. */
export async function refusedCall(clock: Clock): Promise<never> {
  await clock.sleep(REFUSED_MS)
  throw cutOff()
}

/**
 * Serves the gate too. While it is cut, only the calls about faults pass, and those among the processes that are cut off
 * together. These mark their calls: without TLS, nothing else tells who calls.
 */
export function gated(transport: Transport, gate: FaultGate, clock: Clock): Transport {
  return {
    serve: (options) =>
      transport.serve({ ...options, services: [...options.services.map((each) => guarded(each, gate)), gate.service] }),
    connect: (address, via) => gatedChannel(transport.connect(address, via), gate, clock),
  }
}

function guarded(service: Service, gate: FaultGate): Service {
  const { definition } = service
  // Only the nodes of its own region call a server's NodeService.
  if (isDoor(definition) || definition === NodeServiceDefinition) return service
  const passes = (request: unknown, call: Call): boolean =>
    call.isInside?.() === true ||
    (definition === DataServiceDefinition &&
      gate.fault?.clientRegion !== '' &&
      // All requests are objects. That of a restore lacks the field.
      (request as { readonly region?: string }).region === gate.fault?.clientRegion)
  const handlers = Object.entries(service.handlers).map(([name, handler]): [string, AnyHandler] => [
    name,
    (request, call) => {
      if (gate.isCut && !passes(request, call)) throw cutOff()
      return handler(request, call)
    },
  ])
  return { definition, handlers: Object.fromEntries(handlers) }
}

function gatedChannel(channel: Channel, gate: FaultGate, clock: Clock): Channel {
  const { address } = channel
  const isBlocked = (): boolean => gate.isCut && gate.fault?.inside.has(address) !== true
  return {
    address,
    stopRedialling: () => channel.stopRedialling?.(),
    isConnected: () => !isBlocked() && channel.isConnected?.() === true,
    holdOff: (ms) => channel.holdOff?.(ms),
    sparePings: () => channel.sparePings?.(),
    unary: (service, method, request, options) => {
      if (gate.fault === undefined || isDoor(service)) return channel.unary(service, method, request, options)
      return isBlocked() ? refusedCall(clock) : channel.unary(service, method, request, { ...options, isInside: true })
    },
    stream: (service, method, request, options) => ({
      [Symbol.asyncIterator]: () => {
        const messages = isBlocked() ? undefined : channel.stream(service, method, request, options)
        const inner = messages?.[Symbol.asyncIterator]()
        const close = async (): Promise<IteratorReturnResult<undefined>> => {
          await inner?.return?.()
          return { done: true, value: undefined }
        }
        return {
          next: () => (inner === undefined || isBlocked() ? close().then(() => refusedCall(clock)) : inner.next()),
          return: () => inner?.return?.() ?? close(),
        }
      },
    }),
    [Symbol.asyncDispose]: () => channel[Symbol.asyncDispose](),
  }
}
