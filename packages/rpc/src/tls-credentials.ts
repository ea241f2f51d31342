import { createSecureContext } from 'node:tls'
import type { SecureContext } from 'node:tls'
import { experimental } from '@grpc/grpc-js'
import type { ChannelCredentials, VerifyOptions } from '@grpc/grpc-js'
import type { TlsIdentity, TlsPems } from '@meridian/loop'
import { getOrInsert } from '@meridian/topology'

const contexts = new WeakMap<TlsPems, SecureContext | null>()

/**
 * The key exchanges that a caller offers. It makes a key for each one with a star. By default it also makes one for P-384, which
 * no server of ours chooses, and which is a quarter of the work of both ends.
 */
const KEY_EXCHANGES = '*X25519MLKEM768:*X25519:P-256:P-384:P-521'

/** Null if OpenSSL refuses the files: grpc-js then fails the attempt. */
export function callerContext(pems: TlsPems): SecureContext | null {
  // OpenSSL refuses that list before version 3.5, and in FIPS mode.
  for (const ecdhCurve of [KEY_EXCHANGES, 'auto']) {
    try {
      return createSecureContext({ ...pems, ecdhCurve, ciphers: process.env['GRPC_SSL_CIPHER_SUITES'] })
    } catch {
      continue
    }
  }
  return null
}

/**
 * Credentials for one channel. All channels of a process share a TLS context until its files change. grpc-js would parse the files
 * for each attempt to connect, even for one that is refused. A controller makes such an attempt every second for each dead node.
 */
export function tlsCredentials(tls: TlsIdentity, verify: VerifyOptions): ChannelCredentials {
  // If a later version of grpc-js renames this method, it makes its own contexts again.
  return Object.assign(experimental.createCertificateProviderChannelCredentials(tls, tls, verify), {
    getLatestSecureContext: () => getOrInsert(contexts, tls.pems, () => callerContext(tls.pems)),
  })
}
