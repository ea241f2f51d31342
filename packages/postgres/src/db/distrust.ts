/** OpenSSL's error codes for a certificate whose CA is not trusted. */
const UNKNOWN_CA = new Set([
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'CERT_SIGNATURE_FAILURE',
])

/**
 * Why the certificate of a database is refused, with what to change in its URL. Node's own message advises an option of Node,
 * which would help neither streams nor `pg_dump`.
 *
 * @param code the code of the TLS error
 * @param hasCa whether the URL has `sslrootcert`
 * @returns undefined for any other failure
 */
export function distrustText(code: string, hasCa: boolean): string | undefined {
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return 'its certificate is for another host. Use a name that it has, or add sslmode=verify-ca to the URL'
  if (!UNKNOWN_CA.has(code)) return undefined
  return hasCa
    ? `the CA of its certificate is not in the file of sslrootcert (${code}). Put it there, with all CAs above it`
    : `its certificate is from a private CA (${code}). Add sslrootcert=FILE to the URL, with the certificate of that CA`
}
