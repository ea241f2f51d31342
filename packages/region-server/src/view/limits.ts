import { invalidField } from '@meridian/topology'

/** A number that a caller chose, where 0 means the default. @throws MeridianError INVALID_ARGUMENT */
export function chosenUpTo(field: string, chosen: number, usual: number, max: number): number {
  if (chosen > max) throw invalidField(field, `${field} is ${chosen}; at most ${max}`)
  return chosen === 0 ? usual : chosen
}

export const pageToken = (...parts: readonly string[]): string => Buffer.from(parts.join(' ')).toString('base64url')

/** The groups of `form` in the text of a token. Undefined for the first page. @throws MeridianError INVALID_ARGUMENT */
export function readPageToken(token: string, form: RegExp): readonly string[] | undefined {
  if (token === '') return undefined
  const found = form.exec(Buffer.from(token, 'base64url').toString())
  if (found === null) throw invalidField('pageToken', 'pageToken is not the nextPageToken of this call')
  return found.slice(1)
}
