// Parses the Bind message of PostgreSQL's extended query protocol. The proxy reads parameters to find a statement's tenant,
// and to translate the OIDs of types.

import { Fields, HEADER_BYTES } from './messages.ts'

export interface BindParameter {
  /** The bytes of the value, or null for NULL. */
  readonly value: Buffer | null
  readonly isBinary: boolean
}

/** The parts of a Bind message. They share the memory of the message. */
export interface Bind {
  /** Everything between the header and the first parameter: the names, the formats and the number of parameters. */
  readonly head: Buffer
  readonly parameters: readonly BindParameter[]
  /** The formats of the result columns, with their number. */
  readonly tail: Buffer
}

/** Appends a Bind's parameters to `parameters`, and returns the size of its head. */
function readParameters(fields: Fields, parameters: BindParameter[]): number {
  const nameBytes = fields.string().length + fields.string().length + 2
  const formats: number[] = []
  for (let left = fields.int16(); left > 0; left--) formats.push(fields.int16())
  for (let left = fields.int16(); left > 0; left--) {
    const length = fields.int32()
    const isBinary = formats[formats.length === 1 ? 0 : parameters.length] === 1
    parameters.push({ value: length === -1 ? null : fields.bytes(length), isBinary })
  }
  return nameBytes + 2 * formats.length + 4
}

/** Parses a whole Bind message. @throws SqlError if the message is shorter than its fields */
export function parseBind(whole: Buffer): Bind {
  const fields = new Fields(whole)
  const parameters: BindParameter[] = []
  const head = whole.subarray(HEADER_BYTES, HEADER_BYTES + readParameters(fields, parameters))
  return { head, parameters, tail: fields.rest() }
}

/** Returns the parameters that lie completely within `start`, the beginning of a Bind message. */
export function leadingParameters(start: Buffer): BindParameter[] {
  const parameters: BindParameter[] = []
  try {
    readParameters(new Fields(start), parameters)
  } catch {
    // The remaining parameters are cut off.
  }
  return parameters
}

/** Returns the name of the portal that a Bind creates or an Execute runs, given the beginning of the message. */
export const portalName = (start: Buffer): string => new Fields(start).string()

/** Returns the name of the prepared statement that a Bind uses, given the beginning of the message. */
export function boundStatementName(start: Buffer): string {
  const fields = new Fields(start)
  fields.string()
  return fields.string()
}

/** Whether a whole Bind asks for all result columns as text. */
export const wantsText = (whole: Buffer): boolean =>
  parseBind(whole)
    .tail.subarray(2)
    .every((byte) => byte === 0)

/** Reads the names in a Bind message, and leaves its formats and parameters encoded in `values`. */
export const splitBind = (fields: Fields): { portal: string; statement: string; values: Buffer } => ({
  portal: fields.string(),
  statement: fields.string(),
  values: fields.rest(),
})
