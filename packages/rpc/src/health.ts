import type { Server } from '@grpc/grpc-js'
import { HealthImplementation } from 'grpc-health-check'
import { clientOf } from './channel.ts'
import type { Channel } from './channel.ts'
import type { MessageType } from './definition.ts'

/** The standard gRPC health service: one status for the process, repeated for each service name. */
export function healthService(names: readonly string[]) {
  const health = new HealthImplementation(
    Object.fromEntries(['', ...names].map((name) => [name, 'NOT_SERVING' as const])),
  )
  return {
    addTo: (server: Server) => health.addToServer(server),
    setServing: (serving: boolean) => {
      for (const name of ['', ...names]) health.setStatus(name, serving ? 'SERVING' : 'NOT_SERVING')
    },
  }
}

/** An empty request asks about the whole process. */
const anyService: MessageType<object> = { encode: () => ({ finish: () => new Uint8Array() }), decode: () => ({}) }
/** One field, `status = 1`, whose value 1 is SERVING. */
const healthStatus: MessageType<{ readonly serving: boolean }> = {
  encode: ({ serving }) => ({ finish: () => Uint8Array.of(8, serving ? 1 : 2) }),
  decode: (bytes) => ({ serving: bytes[0] === 8 && bytes[1] === 1 }),
}
const HealthDefinition = {
  fullName: 'grpc.health.v1.Health',
  methods: {
    check: {
      name: 'Check',
      requestType: anyService,
      requestStream: false,
      responseType: healthStatus,
      responseStream: false,
    },
  },
} as const

/** Undefined if the other process does not answer in time. */
const healthOf = (channel: Channel, timeoutMs: number) =>
  clientOf(HealthDefinition, channel)
    .check({}, { timeoutMs })
    .catch(() => undefined)

/** True if the other process reports SERVING. False also if it does not answer in time. */
export async function isServing(channel: Channel, timeoutMs: number): Promise<boolean> {
  return (await healthOf(channel, timeoutMs))?.serving === true
}

/** True if the other process answers in time, also if it is not ready. */
export async function isRunning(channel: Channel, timeoutMs: number): Promise<boolean> {
  return (await healthOf(channel, timeoutMs)) !== undefined
}
