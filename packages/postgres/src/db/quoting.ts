import { MeridianError } from '@meridian/topology'

// Quotes identifiers and string constants for generated SQL.

/** A table, index or sequence, with its names as the catalog has them. */
export interface QualifiedName {
  readonly schema: string
  readonly name: string
}

/** Quotes an identifier. */
export function quoteName(name: string): string {
  return `"${withoutNul(name).replaceAll('"', '""')}"`
}

/** `"schema"."name"` */
export function quoteTable({ schema, name }: QualifiedName): string {
  return `${quoteName(schema)}.${quoteName(name)}`
}

/** A string constant, for statements that take no parameters. Its meaning does not depend on `standard_conforming_strings`. */
export function quoteText(text: string): string {
  const inner = withoutNul(text).replaceAll("'", "''")
  return inner.includes('\\') ? `E'${inner.replaceAll('\\', '\\\\')}'` : `'${inner}'`
}

/** A table for messages, as the tables file names it. Not for statements. */
export function formatTable({ schema, name }: QualifiedName): string {
  return schema === 'public' ? name : `${schema}.${name}`
}

function withoutNul(text: string): string {
  // The protocol would end the statement there.
  if (text.includes('\0')) throw new MeridianError('INVALID_ARGUMENT', 'PostgreSQL allows no NUL in a name or a text')
  return text
}
