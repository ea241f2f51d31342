import { ScalarType } from '@bufbuild/protobuf'
import type { DescField, DescMessage } from '@bufbuild/protobuf'
import { canWait } from './long-operations.ts'
import type { ApiMethod } from './methods.ts'
import { ownCursorOf } from './paging.ts'

// What a request may say outside its body. The gateway reads by these lists, and the OpenAPI document shows them.

/** A field of the request in the query: `name`, or `outer.inner`. */
export interface QueryField {
  readonly jsonName: string
  readonly outer: readonly DescField[]
  readonly field: DescField
}

export type GatewayParameter = 'validateOnly' | 'pageSize' | 'pageToken' | 'waitMs'

export const WAIT_MS_MAX = 60_000
export const TIMEOUT_MS = { default: 30_000, max: 600_000 } as const

export function queryFields(method: ApiMethod): readonly QueryField[] {
  if (method.hasBody) return []
  const hidden = [...(ownCursorOf(method)?.fields ?? []), 'validateOnly']
  return flattened(method.desc.input, []).filter(
    ({ field, outer: [top = field] }) => !method.variables.includes(top) && !hidden.includes(top.jsonName),
  )
}

const flattened = (message: DescMessage, outer: readonly DescField[]): readonly QueryField[] =>
  message.fields.flatMap((field) => {
    const path = [...outer, field]
    if (field.fieldKind === 'message') return outer.includes(field) ? [] : flattened(field.message, path)
    if (field.message !== undefined || field.fieldKind === 'map') return []
    return [{ jsonName: path.map(({ jsonName }) => jsonName).join('.'), outer, field }]
  })

/** The parameters in the query that no field of the request has. */
export const gatewayParameters = (method: ApiMethod): readonly GatewayParameter[] => [
  ...(hasDryRun(method) ? (['validateOnly'] as const) : []),
  ...(method.list === undefined ? [] : (['pageSize', 'pageToken'] as const)),
  ...(canWait(method) ? (['waitMs'] as const) : []),
]

/** That of a transfer is another method, PlanTransfers. */
export const hasDryRun = ({ dryRun, desc }: ApiMethod): boolean => dryRun !== undefined || desc.name === 'TransferRange'

/** The JSON value that a text in a path, query or header stands for. A text that fits no value stays, and is refused later. */
export function typed({ scalar }: Pick<DescField, 'scalar'>, text: string): unknown {
  if (scalar === ScalarType.BOOL) return text === 'true' || (text !== 'false' && text)
  if (scalar === undefined || scalar === ScalarType.STRING || scalar === ScalarType.BYTES) return text
  const number = /^-?[0-9]+(\.[0-9]+)?(e[+-]?[0-9]+)?$/i.test(text) ? Number(text) : Number.NaN
  const isReal = scalar === ScalarType.DOUBLE || scalar === ScalarType.FLOAT
  return Number.isSafeInteger(number) || (isReal && Number.isFinite(number)) ? number : text
}
