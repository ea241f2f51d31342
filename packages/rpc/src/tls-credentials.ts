import { createSecureContext } from 'node:tls'
import type { SecureContext } from 'node:tls'
import { experimental } from '@grpc/grpc-js'
import type { ChannelCredentials, VerifyOptions } from '@grpc/grpc-js'
import type { TlsIdentity, TlsPems } from '@meridian/loop'
import { getOrInsert } from '@meridian/topology'

const contexts = new WeakMap<TlsPems, SecureContext | null>()

/** Null if OpenSSL refuses the files: grpc-js then fails the attempt. */
function contextOf(pems: TlsPems): SecureContext | null {
  try {
    return createSecureContext({ ...pems, ciphers: process.env['GRPC_SSL_CIPHER_SUITES'] })
  } catch {
    return null
  }
}

/**
 * Credentials for one channel. All channels of a process share a TLS context until its files change. grpc-js would parse the files
 * for each attempt to connect, even for one that is refused. A controller makes such an attempt every second for each dead node.
 */
export function tlsCredentials(tls: TlsIdentity, verify: VerifyOptions): ChannelCredentials {
  // If a later version of grpc-js renames this method, it makes its own contexts again.
  return Object.assign(experimental.createCertificateProviderChannelCredentials(tls, tls, verify), {
    getLatestSecureContext: () => getOrInsert(contexts, tls.pems, () => contextOf(tls.pems)),
  })
}
