import { invalidField, isMeridianError } from '@meridian/topology'
import type { MeridianError } from '@meridian/topology'

/** Reads one field of a request. A refusal names the field. */
export function field<Value>(name: string, text: string, parse: (text: string) => Value): Value {
  if (text === '') throw badField(name, 'it is missing')
  try {
    return parse(text)
  } catch (error) {
    throw isMeridianError(error, 'INVALID_ARGUMENT') ? badField(name, error.message) : error
  }
}

export const optionalField = <Value>(name: string, text: string, parse: (text: string) => Value): Value | undefined =>
  text === '' ? undefined : field(name, text, parse)

export const badField = (name: string, why: string): MeridianError => invalidField(name, `${name}: ${why}`)
