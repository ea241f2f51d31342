import { randomBytes } from 'node:crypto'
import { isLoopback, quoted } from '@meridian/topology'
import { badField } from '../request-fields.ts'

// No message here repeats an address or a secret: servers log their refusals.

export const SECRET_PREFIX = 'whsec_'
const [SECRET_BYTES_MIN, SECRET_BYTES, SECRET_BYTES_MAX] = [24, 32, 64]
const URL_CHARS_MAX = 2048

/** @throws MeridianError INVALID_ARGUMENT */
export function checkedName(name: string): string {
  if (/^[a-z][a-z0-9-]{0,31}$/.test(name)) return name
  const rule = 'lower-case letters, digits and "-", a letter first, at most 32 characters'
  throw badField('name', `${quoted(name)} is no name of a webhook: ${rule}`)
}

/** @throws MeridianError INVALID_ARGUMENT */
export function checkedUrl(text: string, allowHttp: boolean): URL {
  // The parser would drop line breaks, and add missing slashes.
  const url = /^https?:\/\/[^\s\p{C}/\\][^\s\p{C}]*$/iu.test(text) ? URL.parse(text) : null
  if (url === null) throw badField('url', 'write an address such as https://pager.example.com/meridian, without spaces')
  if (url.href.length > URL_CHARS_MAX) throw badField('url', `it has more than ${URL_CHARS_MAX} characters`)
  if (url.username !== '' || url.password !== '')
    throw badField('url', 'it has a user or password; let the receiver check the signature instead')
  if (url.hash !== '') throw badField('url', 'the part after "#" would not be sent; write %23 for that character')
  if (url.port === '0') throw badField('url', 'its port is 0')
  if (url.protocol === 'http:' && !allowHttp && !isLoopback(url.hostname))
    throw badField('url', 'without https, others can read the events; to accept that, set --allow-http (allowHttp)')
  return url
}

/** The given secret, or a new one. @throws MeridianError INVALID_ARGUMENT */
export function secretFrom(given: string): string {
  if (given === '') return SECRET_PREFIX + randomBytes(SECRET_BYTES).toString('base64')
  const key = Buffer.from(given.slice(SECRET_PREFIX.length), 'base64')
  const isWhole = given === SECRET_PREFIX + key.toString('base64')
  if (isWhole && key.length >= SECRET_BYTES_MIN && key.length <= SECRET_BYTES_MAX) return given
  throw badField(
    'secret',
    `write "${SECRET_PREFIX}" and ${SECRET_BYTES_MIN} to ${SECRET_BYTES_MAX} bytes in Base64, or leave it out to get a new one`,
  )
}
