import { ScalarType } from '@bufbuild/protobuf'
import type { DescField, DescMessage } from '@bufbuild/protobuf'
import { INTEGER_BOUNDS, isLong, isOpaque, ITEMS_MAX, TEXT_CHARS_MAX } from '../../packages/gateway/src/api/json.ts'
import { isOptional } from '../../packages/gateway/src/api/methods.ts'
import { KEY_BYTES_MAX } from '../../packages/topology/src/index.ts'
import { commentOf } from './comments.ts'

export type Schema = Record<string, unknown>

/** In a request every field may be left out, and an unknown one is refused. In an answer it is the other way round. */
export type Side = 'request' | 'answer'

export const refTo = (name: string): Schema => ({ $ref: `#/components/schemas/${name}` })

/** The JSON Schemas of messages, as `packages/gateway/src/api/json.ts` reads and writes them. */
export class Schemas {
  readonly named = new Map<string, Schema>()
  readonly #types = new Map<string, string>()
  readonly #answered = new Set<DescMessage>()

  /** @param answers the messages that methods return */
  constructor(answers: readonly DescMessage[]) {
    const add = (message: DescMessage): void => {
      if (this.#answered.has(message)) return
      this.#answered.add(message)
      for (const field of message.fields) if (field.message !== undefined) add(field.message)
    }
    answers.forEach(add)
  }

  /**
   * @param without fields that are somewhere else
   * @param more properties that the gateway adds
   */
  message(
    desc: DescMessage,
    side: Side,
    without: readonly DescField[] = [],
    more: Record<string, Schema> = {},
  ): Schema {
    if (desc.typeName.startsWith('google.')) throw new Error(`the HTTP API has no JSON for ${desc.typeName}`)
    const name = side === 'request' && this.#answered.has(desc) ? `${desc.name}Input` : desc.name
    const other = this.#types.get(name)
    if (other === desc.typeName) return refTo(name)
    if (other !== undefined) throw new Error(`${other} and ${desc.typeName} need different names`)
    this.#types.set(name, desc.typeName)
    const fields = desc.fields.filter((field) => !without.includes(field))
    const properties = fields.map((field) => [
      field.jsonName,
      { ...this.field(field, side), description: commentOf(field) },
    ])
    const required = [
      ...fields.filter((field) => !isOptional(field)).map(({ jsonName }) => jsonName),
      ...Object.keys(more),
    ]
    this.named.set(name, {
      type: 'object',
      description: commentOf(desc),
      properties: { ...Object.fromEntries(properties), ...more },
      ...(side === 'request' ? { additionalProperties: false } : required.length > 0 && { required }),
    })
    return refTo(name)
  }

  field(field: DescField, side: Side): Schema {
    const item = field.message === undefined ? plain(field, side) : this.message(field.message, side)
    const most = side === 'request' ? ITEMS_MAX : undefined
    if (field.fieldKind === 'list') return { type: 'array', items: item, maxItems: most }
    return field.fieldKind === 'map' ? { type: 'object', additionalProperties: item, maxProperties: most } : item
  }
}

function plain(field: DescField, side: Side): Schema {
  if (field.scalar === undefined) return { type: 'string', enum: field.enum?.values.map(({ name }) => name) }
  const isRequest = side === 'request'
  const bounds = INTEGER_BOUNDS[field.scalar]
  if (bounds !== undefined) {
    const [minimum, maximum] = bounds.map(Number)
    if (!isLong(bounds)) return { type: 'integer', format: 'int64', minimum, maximum }
    const pattern = `^${minimum === 0 ? '' : '-?'}[0-9]{1,20}$`
    // A request may have a small one as a number.
    return { type: isRequest ? ['string', 'integer'] : 'string', format: minimum === 0 ? 'uint64' : 'int64', pattern }
  }
  if (field.scalar === ScalarType.BOOL) return { type: 'boolean' }
  if (field.scalar === ScalarType.STRING) return { type: 'string', ...(isRequest && { maxLength: TEXT_CHARS_MAX }) }
  if (field.scalar !== ScalarType.BYTES) return { type: 'number', format: 'double' }
  if (isOpaque(field)) return { type: 'string', contentEncoding: 'base64' }
  const limits = { maxLength: KEY_BYTES_MAX * 4, pattern: String.raw`^([^\\]|\\\\|\\x[0-9a-fA-F]{2})*$` }
  return { type: 'string', format: 'key', ...(isRequest && limits) }
}
