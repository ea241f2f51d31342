import { valueMark } from '@meridian/history'
import type { Recorder } from '@meridian/history'
import { NS_PER_MS } from '@meridian/history/checkers'
import { z } from 'zod'
import { formatKey, keyOfText, messageOf } from '@meridian/topology'

/** A program has clock readings of whole ms, and so has this process. */
const ROUNDING_MS = 2
const AGE_MS_MAX = 600_000
const AHEAD_MS_MAX = 1000
const CODE_CHARS_MAX = 100

const common = {
  key: z.string(),
  began: z.number(),
  ended: z.number(),
  code: z.string().max(CODE_CHARS_MAX).default(''),
}
const operation = z.discriminatedUnion('op', [
  z.object({ op: z.literal('write'), ...common, value: z.string(), status: z.enum(['ok', 'failed', 'unknown']) }),
  z.object({ op: z.literal('read'), ...common, value: z.string().nullish(), status: z.enum(['ok', 'failed']) }),
])

/** Turns the lines of the user's programs into events. */
export class OperationLines {
  readonly #recorder: Recorder
  readonly #keyspace: string
  readonly #prefixes: readonly string[]
  readonly #wallMs: () => number
  /** By key. */
  readonly #values = new Map<string, string>()
  #count = 0

  constructor(recorder: Recorder, keyspace: string, prefixes: readonly string[], wallMs: () => number = Date.now) {
    this.#recorder = recorder
    this.#keyspace = keyspace
    this.#prefixes = prefixes
    this.#wallMs = wallMs
  }

  /** @throws Error that says what is wrong with the line */
  record(client: string, text: string): void {
    const line = parsed(text)
    const [recorder, keyspace] = [this.#recorder, this.#keyspace]
    const [wallMs, now] = [this.#wallMs(), recorder.now()]
    if (!this.#prefixes.some((prefix) => line.key.startsWith(prefix)))
      throw new Error(`key must begin with one of ${this.#prefixes.join(', ')}`)
    if (line.began > line.ended || line.began < wallMs - AGE_MS_MAX || line.ended > wallMs + AHEAD_MS_MAX)
      throw new Error('began and ended must be ms since 1970, in this order, and within the last ten minutes')
    const at = (ms: number): number => Math.min(now, now - Math.round((wallMs - ms) * NS_PER_MS))
    const [t0, t] = [at(line.began - ROUNDING_MS), at(line.ended + ROUNDING_MS)]
    const key = formatKey(keyOfText(line.key))
    const value = typeof line.value === 'string' ? valueMark(Buffer.from(line.value)) : ''
    const { status, code } = line
    const number = String((this.#count += 1))
    // The program knows no shards, indexes or tokens.
    const answer = { shard: '', token: '', duplicate: false }
    if (line.op === 'write') {
      if ((this.#values.get(key) ?? value) !== value)
        throw new Error('this key was written with another value; use a new key for each value')
      this.#values.set(key, value)
      const write = { client, t0, keyspace, key, value, status, code, session: client, sequence: number }
      recorder.record({ kind: 'write', ...write, ...answer, index: status === 'ok' ? '0' : '' }, t)
      return
    }
    const request = { client, cseq: number }
    const read = { tier: 'data', shard: '', f: 'read', mode: 'quorum', value: '', expected: '', op: '' } as const
    recorder.record({ kind: 'req.inv', ...request, ...read, key: `${keyspace}/${key}` }, t0)
    if (status === 'ok') recorder.record({ kind: 'req.ok', ...request, ...answer, value, idx: '0' }, t)
    else recorder.record({ kind: 'req.fail', ...request, code }, t)
  }
}

function parsed(text: string): z.output<typeof operation> {
  let json: unknown
  try {
    json = JSON.parse(text)
  } catch (cause) {
    throw new Error(`it is not JSON (${messageOf(cause)}); print other text to stderr`, { cause })
  }
  const result = operation.safeParse(json)
  if (result.success) return result.data
  throw new Error(result.error.issues.map(({ path, message }) => [...path, message].join(': ')).join('; '))
}
