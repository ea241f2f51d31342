import type { Issuer } from '@meridian/protocol'

/** The hosts of Microsoft Entra ID in its clouds. */
const ENTRA =
  /^(login\.microsoftonline\.(com|us)|login\.partner\.microsoftonline\.cn|sts\.(windows\.net|chinacloudapi\.cn)|.+\.ciamlogin\.com)$/
/** In Entra these can change, and can pass to another person. */
const MUTABLE = ['email', 'preferred_username', 'upn', 'unique_name', 'name']

const isEntra = (url: string): boolean => ENTRA.test(URL.parse(url)?.hostname ?? '')

/**
 * The claim that names a person, if the operator chooses none.
 *
 * @param present the issuer that the cluster has. Its grants use its claim, so that stays.
 */
export function defaultNameClaim(url: string, present: Pick<Issuer, 'url' | 'nameClaim'> | undefined): string {
  if (!isEntra(url)) return 'email'
  return present?.url === url ? present.nameClaim : 'oid'
}

/** A warning if somebody could get the name, and so the roles, of another person. */
export function nameClaimWarning({ url, nameClaim }: Pick<Issuer, 'url' | 'nameClaim'>): string | undefined {
  if (!isEntra(url) || !MUTABLE.includes(nameClaim)) return undefined
  return (
    `warning: in Microsoft Entra, ${nameClaim} can change and does not prove who somebody is. Grant roles to user:OBJECT-ID, ` +
    'then run meridian access issuer again with --name-claim oid'
  )
}
