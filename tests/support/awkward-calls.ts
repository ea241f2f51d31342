import { Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { inspect, isDeepStrictEqual } from 'node:util'
import type { Channel, MethodDefinition, ServiceDefinition } from '@meridian/rpc'
import { isMeridianError, quoted } from '@meridian/topology'
import { varint } from './garbage-calls.ts'

/** A call that takes longer has got past its checks and waits for something, ms. */
const CALL_MS_MAX = 250
const [FIELD_NUMBER_MAX, DEPTH_MAX] = [100, 6]
const MARK = 'MARK'

/** Both alignments, so that a cut at any length falls inside an emoji of one of them. */
const EMOJI = ['😀'.repeat(1200), `a${'😀'.repeat(1200)}`]
/** UTF-8 has no lone surrogates. They arise from bytes that are no UTF-8, and from escapes in text that is read as JSON. */
const OTHERS = [
  Buffer.from([0xed, 0xa0, 0xbd, 0x61, 0xff]),
  '"\\ud83d"',
  'a\0b',
  '\r\n\t\u001b[2J\u007f\u0085\u2028\u202e',
  '%zz%',
  '../..',
  '__proto__',
  'constructor',
  '😀',
  'x'.repeat(100_000),
]
/** Each seed tries this share of them in each field, to keep the test short. */
const OTHERS_SHARE = 0.4

type Field = { readonly number: number } & (
  | { readonly kind: 'text'; readonly name: string }
  | { readonly kind: 'number' }
  | { readonly kind: 'message'; readonly fields: readonly Field[] }
)

export interface AwkwardOptions {
  /** From 0 to 1. */
  readonly random: () => number
  /** A value that the field of this name accepts, so that the call gets as far as the awkward one. */
  readonly usual: (field: string) => string
}

/**
 * Calls every method with awkward text in each of its fields of text or bytes, also in nested ones, one field at a time.
 *
 * @returns the fields that were tried, and the calls that failed instead of being answered or refused
 */
export async function sendAwkwardText(
  channel: Channel,
  services: readonly ServiceDefinition[],
  { random, usual }: AwkwardOptions,
): Promise<{ readonly tried: readonly string[]; readonly failed: readonly string[] }> {
  const encode = (fields: readonly Field[], target: Field, text: Buffer): Buffer =>
    Buffer.concat(
      fields.flatMap((field) => {
        if (field === target) return [delimited(field.number, text)]
        if (random() < (field.kind === 'number' ? 0.5 : 0.1) && !textsIn([field]).some((each) => each === target))
          return []
        if (field.kind === 'number') return [one(field.number)]
        const content = field.kind === 'text' ? Buffer.from(usual(field.name)) : encode(field.fields, target, text)
        return [delimited(field.number, content)]
      }),
    )
  const tried: string[] = []
  const failed: string[] = []
  for (const service of services) {
    // All requests are made before any is sent, so that the seed alone decides them.
    const series = Object.values(service.methods).flatMap((method) => {
      const fields = fieldsOf(method, [])
      return textsIn(fields).map((target) => {
        const others = OTHERS.filter(() => random() < OTHERS_SHARE)
        const texts = [...EMOJI, ...others].map((text) => ({ text, bytes: encode(fields, target, Buffer.from(text)) }))
        return { method, field: `${method.name}.${target.name}`, texts }
      })
    })
    const send = async ({ method, field, texts }: (typeof series)[number]): Promise<void> => {
      tried.push(field)
      for (const { text, bytes } of texts) {
        await call(channel, service, method, Object(method.requestType.decode(bytes))).catch((error: unknown) => {
          if (!isMeridianError(error) || error.code === 'INTERNAL')
            failed.push(`${field} = ${quoted(String(text))}: ${String(error)}`)
        })
      }
    }
    await Promise.all(series.map(send))
  }
  return { tried, failed }
}

async function call(channel: Channel, service: ServiceDefinition, method: MethodDefinition, request: object) {
  if (!method.responseStream) return await channel.unary(service, method, request, { timeoutMs: CALL_MS_MAX })
  const signal = AbortSignal.timeout(CALL_MS_MAX)
  return await finished(Readable.from(channel.stream(service, method, request, { signal })).resume())
}

/** Finds the fields by what the decoder makes of each number, so a new field is tried without a change here. */
function fieldsOf(method: MethodDefinition, path: readonly number[]): Field[] {
  const decoded = (bytes: Buffer): unknown => {
    try {
      return method.requestType.decode(path.reduceRight((inner, number) => delimited(number, inner), bytes))
    } catch {
      return undefined
    }
  }
  const nothing = Buffer.alloc(0)
  const empty = decoded(nothing)
  const changes = (bytes: Buffer): boolean => !isDeepStrictEqual(decoded(bytes) ?? empty, empty)
  return Array.from({ length: FIELD_NUMBER_MAX }, (_, at) => at + 1).flatMap((number): Field[] => {
    const name = holderOfMark(decoded(delimited(number, Buffer.from(MARK))), '')
    if (name !== undefined) return [{ number, kind: 'text', name }]
    if (changes(one(number))) return [{ number, kind: 'number' }]
    if (path.length === DEPTH_MAX) throw new Error(`${method.name} is nested too deeply: ${inspect(path)}`)
    const isMessage = changes(delimited(number, nothing)) || changes(delimited(number, delimited(1, Buffer.from(MARK))))
    return isMessage ? [{ number, kind: 'message', fields: fieldsOf(method, [...path, number]) }] : []
  })
}

/** The name of the property that has the mark: as its value, in its list, or as a key of its map. */
function holderOfMark(value: unknown, name: string): string | undefined {
  if (value instanceof Uint8Array) return Buffer.from(value).toString() === MARK ? name : undefined
  if (typeof value !== 'object' || value === null) return value === MARK ? name : undefined
  if (MARK in value) return name
  return Object.entries(value)
    .map(([key, inner]) => holderOfMark(inner, Array.isArray(value) ? name : key))
    .find((found) => found !== undefined)
}

const textsIn = (fields: readonly Field[]): Extract<Field, { kind: 'text' }>[] =>
  fields.flatMap((field) => (field.kind === 'text' ? [field] : field.kind === 'message' ? textsIn(field.fields) : []))

const one = (number: number): Buffer => Buffer.from([...varint(number * 8), 1])

const delimited = (number: number, content: Buffer): Buffer =>
  Buffer.concat([Buffer.from([...varint(number * 8 + 2), ...varint(content.length)]), content])
