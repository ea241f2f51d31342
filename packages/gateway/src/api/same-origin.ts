import type { IncomingHttpHeaders } from 'node:http'
import { isIP } from 'node:net'
import { quoted } from '@meridian/topology'

/**
 * Why a request may come from a page whose own name leads to this address (DNS rebinding). Only for plain text: with TLS, the
 * browser has checked the name against the certificate.
 */
export function hostRefusal({ host = '' }: IncomingHttpHeaders, ownNames: readonly string[]): string | undefined {
  const name = host
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1')
    .toLowerCase()
  if (isIP(name) !== 0 || name === 'localhost' || ownNames.includes(name)) return undefined
  return `${quoted(name)} is not a name of this server: use its IP address or ${ownNames[0]}`
}

/** Why a request comes from a page of another origin. A browser would send it with the certificate or cookie of its user. */
export function originRefusal(headers: IncomingHttpHeaders, isSecure: boolean): string | undefined {
  const { origin, host = '', 'sec-fetch-site': site = 'none' } = headers
  const own = `${isSecure ? 'https' : 'http'}://${host.toLowerCase()}`
  const isOwn = (site === 'none' || site === 'same-origin') && (origin === undefined || origin === own)
  return isOwn ? undefined : 'pages of other origins may not call this API'
}
