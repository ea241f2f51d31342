import { silentLogger, TlsIdentity } from '@meridian/loop'
import type { RegionData } from './region-folder.ts'
import type { Supervisor } from './supervisor.ts'
import { tlsFolder } from './tls-folder.ts'

/** nats-server reads a new certificate only when it is told to. etcd and our own processes notice it themselves. */
export async function reloadNats(supervisor: Supervisor, data: RegionData | undefined): Promise<Disposable> {
  const { config, nats } = data ?? {}
  if (config?.tls === undefined || nats === undefined) return { [Symbol.dispose]: () => {} }
  return onNewCertificate(tlsFolder(config.tls, nats.name), () => void supervisor.kill(nats.name, 'SIGHUP'))
}

export async function onNewCertificate(folder: string, reload: () => void): Promise<Disposable> {
  const identity = await TlsIdentity.open(folder, silentLogger)
  const read = identity.pems
  identity.listen((pems) => {
    if (pems !== read) reload()
  })
  return identity
}
