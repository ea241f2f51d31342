import type { Identity } from '@meridian/topology'
import type { RequestOf, ResponseOf, ServiceDefinition } from './definition.ts'

/** Who calls, by its certificate or login. */
export interface Caller extends Identity {
  /** Only of a person or application: the roles that allow this call. Absent while everybody may do everything. */
  readonly actsAs?: readonly string[]
  /** The regions that these roles are for. Absent: all. */
  readonly onlyIn?: readonly string[]
  /** The other region whose server says who calls. Absent: the caller has shown it, or a server of this region says so. */
  readonly forwardedFrom?: string
}

export interface Call {
  /** Aborts when the caller cancels, its deadline passes, or the server stops and the drain time is over. */
  readonly signal: AbortSignal
  /** Undefined without TLS: then everybody may call everything. */
  readonly caller: Caller | undefined
  /** See `UnaryOptions.isInside`. */
  readonly isInside?: () => boolean
}

export type HandlersOf<S extends ServiceDefinition> = {
  readonly [K in keyof S['methods']]: S['methods'][K]['responseStream'] extends true
    ? (request: RequestOf<S['methods'][K]>, call: Call) => AsyncIterable<ResponseOf<S['methods'][K]>>
    : (request: RequestOf<S['methods'][K]>, call: Call) => Promise<ResponseOf<S['methods'][K]>>
}

export type AnyHandler = (request: unknown, call: Call) => Promise<unknown> | AsyncIterable<unknown>

/** A proto service with its handlers. */
export interface Service {
  readonly definition: ServiceDefinition
  readonly handlers: Readonly<Record<string, AnyHandler>>
}

export function implement<S extends ServiceDefinition>(definition: S, handlers: HandlersOf<S>): Service {
  // Each handler is called only with messages from its own method's decoder.
  return { definition, handlers: handlers as unknown as Service['handlers'] }
}
