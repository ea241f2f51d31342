import type { Node, TypeCast } from 'libpg-query'
import type { KeyType } from '../db/keys.ts'
import { namesOf } from './scope.ts'
import type { Shaped } from './shape.ts'
import { SMALL_STEP, spend } from './work-limit.ts'

// The statement analyzer parses a shape, the SQL text with placeholders for its literals, and reuses the result for
// every execution. So for `tenant_id = 42` it records not the value, but where to find it: "the first literal". This
// file maps expressions of the parse tree to such slots.

/** Where an execution has a value: in a literal (counted from 0), or in a Bind parameter (counted from 1). */
export type Slot =
  /** `isNegated`: a minus sign precedes the number. */
  | { readonly literal: number; readonly isArray: boolean; readonly isNegated?: boolean }
  /** `isRepeated`: the parameter also occurs elsewhere, and PostgreSQL may have inferred its type from there. */
  | {
      readonly parameter: number
      readonly isArray: boolean
      readonly isRepeated: boolean
      /** With another type than its column's, the parameter may be compared by an operator of the application. */
      readonly needsOwnType?: boolean
      /** Unless the client declares a type, PostgreSQL may take the parameter as `text`. */
      readonly mayBeText?: boolean
    }

const CASTS = new Map<string | undefined, KeyType>([
  ['int2', 'bigint'],
  ['int4', 'bigint'],
  ['int8', 'bigint'],
  ['uuid', 'uuid'],
  ['text', 'text'],
  ['varchar', 'text'],
])

/** Returns the tenant id type that a cast yields, or undefined if the cast may change a value, as `varchar(1)` does. */
export function typeOfCast({ typeName }: TypeCast): KeyType | undefined {
  const [name, schema = 'pg_catalog'] = namesOf(typeName?.names).toReversed()
  return schema === 'pg_catalog' && typeName?.typmods === undefined ? CASTS.get(name) : undefined
}

/** PostgreSQL reads `array[$1, $2]::bigint[]` as a cast of each element. Returns these casts, if they yield tenant ids. */
function castElements(cast: TypeCast): Node[] | undefined {
  const { arg, typeName } = cast
  if (arg === undefined || !('A_ArrayExpr' in arg) || typeName?.arrayBounds === undefined) return undefined
  return typeOfCast(cast) && arg.A_ArrayExpr.elements?.map((element) => ({ TypeCast: { arg: element, typeName } }))
}

/** The literals and parameters of a shape. */
export class Constants {
  /** The number of each literal, by its `location` in the tree. */
  readonly #literals = new Map<number | undefined, number>()
  /** The types to which each parameter is cast where it occurs, by its number. */
  readonly #casts = new Map<number | undefined, (KeyType | undefined)[]>()

  constructor({ shape, starts }: Shaped, tree: unknown) {
    let bytes = 0
    for (const [number, start] of starts.entries()) {
      bytes += Buffer.byteLength(shape.slice(starts[number - 1] ?? 0, start))
      this.#literals.set(bytes, number)
    }
    const open = [tree]
    for (const each of open) {
      if (typeof each !== 'object' || each === null) continue
      spend(SMALL_STEP)
      const node = each as Node
      const elements = 'TypeCast' in node ? castElements(node.TypeCast) : undefined
      if (elements !== undefined) {
        for (const element of elements) open.push(element)
        continue
      }
      const [inner, type] = 'TypeCast' in node ? [node.TypeCast.arg, typeOfCast(node.TypeCast)] : [node]
      if (inner !== undefined && 'ParamRef' in inner) {
        const { number } = inner.ParamRef
        const casts = this.#casts.get(number) ?? []
        // Two places show that the parameter is repeated. After that, only a new type matters.
        if (casts.length < 2 || !casts.includes(type)) this.#casts.set(number, [...casts, type])
      } else for (const child of Object.values(each)) open.push(child)
    }
  }

  /**
   * Returns the slots of an expression that consists only of literals and parameters of this type, or else undefined.
   *
   * @param isArray the expression is the array of `= ANY (...)`
   */
  slotsOf(node: Node | undefined, type: KeyType, isArray = false, isCast = false): Slot[] | undefined {
    if (node === undefined) return undefined
    if ('TypeCast' in node) {
      const { arg, typeName } = node.TypeCast
      const keepsValue = typeOfCast(node.TypeCast) === type && (isArray || typeName?.arrayBounds === undefined)
      return keepsValue ? this.slotsOf(arg, type, isArray, true) : undefined
    }
    if ('ParamRef' in node) {
      const { number = 0 } = node.ParamRef
      const casts = this.#casts.get(number) ?? []
      // If another place makes it a float, say, the cast converts it.
      if (isCast && casts.some((each) => each !== type)) return undefined
      return [{ parameter: number, isArray, isRepeated: !isCast && casts.length > 1 }]
    }
    if ('A_Const' in node) {
      // The parser takes a minus sign into its number, and gives that the location of the sign.
      const { location = -1, ival } = node.A_Const
      const negated = ival?.ival === -1 && type === 'bigint' ? this.#literals.get(location + 1) : undefined
      if (negated !== undefined) return [{ literal: negated, isArray, isNegated: true }]
      const literal = this.#literals.get(node.A_Const.location)
      // A string literal can have any type, but a number can only be an integer id.
      const hasMatchingType = node.A_Const.sval !== undefined || type === 'bigint'
      return literal !== undefined && hasMatchingType ? [{ literal, isArray }] : undefined
    }
    const items =
      'List' in node ? node.List.items : isArray && 'A_ArrayExpr' in node ? node.A_ArrayExpr.elements : undefined
    const slots = items?.map((item) => this.slotsOf(item, type, false, isCast))
    return slots?.every((each) => each !== undefined) ? slots.flat() : undefined
  }
}
