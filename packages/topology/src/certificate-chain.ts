import { X509Certificate } from 'node:crypto'
import { identityIn } from './identity.ts'

/** The certificates of a PEM text, in its order. @throws Error if one cannot be read */
export const certificatesIn = (pems: string): X509Certificate[] =>
  (pems.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []).map(
    (pem) => new X509Certificate(pem),
  )

/** Whether a root has signed a certificate, perhaps through others that may vouch for it. Does not look at the time. */
export function isTrusted(
  of: X509Certificate,
  between: readonly X509Certificate[],
  roots: readonly X509Certificate[],
): boolean {
  const signs = (issuer: X509Certificate): boolean =>
    of.checkIssued(issuer) && of.verify(issuer.publicKey) && maySign(issuer, of)
  if (roots.some(signs)) return true
  const issuer = between.find(signs)
  return (
    issuer !== undefined &&
    issuer.ca &&
    isTrusted(
      issuer,
      between.filter((each) => each !== issuer),
      roots,
    )
  )
}

/** The CA of a region signs no other CA, and only identities of its own cluster and region. */
function maySign({ subject, subjectAltName }: X509Certificate, of: X509Certificate): boolean {
  const [, CN, world] = /^CN=((\S+) \S+-(?:global|regional))$/.exec(subject) ?? []
  if (CN === undefined || subjectAltName !== `URI:spiffe://${world}`) return true
  return !of.ca && identityIn(of.subjectAltName, { CN })?.world === world
}
