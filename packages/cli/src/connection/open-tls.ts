import { TlsIdentity } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { MeridianError, messageOf } from '@meridian/topology'

/**
 * @param folder with ca.crt, tls.crt and tls.key
 * @throws MeridianError UNAVAILABLE, because the files may come later or may be about to change
 */
export async function openTls(folder: string, log: Logger): Promise<TlsIdentity> {
  try {
    return await TlsIdentity.open(folder, log)
  } catch (error) {
    throw new MeridianError(
      'UNAVAILABLE',
      `no usable certificate in ${folder}: ${messageOf(error)}; see: meridian certs --help`,
      { cause: error },
    )
  }
}
