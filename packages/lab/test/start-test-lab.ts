import { fileURLToPath } from 'node:url'

import { findBinary, freePort, freePortRange, onFreePorts } from '@meridian/testkit'

import { startLab } from '../src/lab.ts'
import type { Lab } from '../src/lab.ts'
import type { Forward, LabPorts } from '../src/lab-ports.ts'
import { loadWanMatrix, WanMatrix } from '@meridian/deploy'

export const awsMatrix = async (): Promise<WanMatrix> =>
  loadWanMatrix(fileURLToPath(new URL('../../../regions/wan/aws.yaml', import.meta.url)))

/** A matrix of two regions `a` and `b`. */
export function pairMatrix(rttMs: number): WanMatrix {
  const region = (id: string) => ({ id, displayName: id, provider: id, latitude: 0, longitude: 0 })
  return new WanMatrix('pair', [region('a'), region('b')], new Map([['a b', rttMs]]))
}

/** Free ports for a lab of `count` regions. */
export async function testPorts(count: number, forwards: readonly Forward[] = []): Promise<LabPorts> {
  return {
    toxiproxyApi: await freePort(),
    pairBase: await freePortRange(count * (count - 1)),
    egressBase: await freePortRange(count),
    ingressBase: await freePortRange(count),
    forwards,
  }
}

/** A lab with all regions of the matrix, on ports that were free. */
export function startTestLab(matrix: WanMatrix, logDir: string, forwards: readonly Forward[] = []): Promise<Lab> {
  return onFreePorts(async () => {
    const ports = await testPorts(matrix.regionIds.length, forwards)
    const toxiproxyBinary = findBinary('toxiproxy-server')
    return startLab({ regions: matrix.regionIds, matrix, ports, logDir, toxiproxyBinary })
  })
}
