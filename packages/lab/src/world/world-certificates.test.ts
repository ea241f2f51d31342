import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

import { loadTopology, render } from '@meridian/deploy'
import { tempDir } from '@meridian/testkit'
import { expect, test } from 'vitest'

import { deriveTopology, gatewayForwardUrl, labPorts } from './derive-topology.ts'
import { certificatesIn, worldCertificates } from './world-certificates.ts'

const source = await loadTopology(fileURLToPath(new URL('../../../../regions/topology.yaml', import.meta.url)))

test('a world has TLS unless it is insecure, with certificates of its own that its files name', async () => {
  await using folder = await tempDir()
  const shape = { regions: 3, etcdMembers: 1, certificates: certificatesIn(folder.path) } as const
  const insecure = deriveTopology(source, { regions: 3, etcdMembers: 1 })
  expect(await worldCertificates(folder.path, insecure)).toBeUndefined()
  const world = deriveTopology(source, shape)
  using local = await worldCertificates(folder.path, world)
  const names = new X509Certificate(local?.pems.cert ?? '')
  expect(names.checkHost('clients.etcd.eu-west.region.meridian')).toBeDefined()

  const ports = labPorts(world)
  const files = render(world, { gatewayUrl: (from, to) => gatewayForwardUrl(ports, from, to) })
  expect(files.get('us-east/etcd-global.env')).toContain(join(folder.path, 'issued/us-east-etcd-global/tls.crt'))
  // For clients, and for gateways.
  expect(files.get('us-east/nats.conf')?.match(/^ *tls /gm)).toEqual(['tls ', '  tls '])
})
