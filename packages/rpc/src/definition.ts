import type { Encoder } from '@meridian/protocol'

/** The shape of the code that the generator creates for a proto service. */
export interface MessageType<T> extends Encoder<T> {
  decode(bytes: Uint8Array): T
}

export interface MethodDefinition {
  readonly name: string
  // The generated types are exact per method. `any` is only the bound that fits all of them.
  // oxlint-disable-next-line typescript/no-explicit-any
  readonly requestType: MessageType<any>
  readonly requestStream: boolean
  // oxlint-disable-next-line typescript/no-explicit-any
  readonly responseType: MessageType<any>
  readonly responseStream: boolean
}

export interface ServiceDefinition {
  readonly fullName: string
  readonly methods: Readonly<Record<string, MethodDefinition>>
}

export type RequestOf<M extends MethodDefinition> = M['requestType'] extends MessageType<infer T> ? T : never
export type ResponseOf<M extends MethodDefinition> = M['responseType'] extends MessageType<infer T> ? T : never

export function methodPath(service: ServiceDefinition, method: MethodDefinition): string {
  return `/${service.fullName}/${method.name}`
}

/** Follows the path of a unary method in the path of the stream for its periodic calls. No name in a proto file has a dash. */
export const PERIODIC_SUFFIX = '-periodic'
