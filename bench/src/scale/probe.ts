import { once } from 'node:events'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { silentLogger, systemClock, TlsIdentity } from '@meridian/loop'
import { openEtcdStore } from '@meridian/store/etcd'
import { distributionOf } from '../distribution.ts'
import type { LargeRegion } from './region.ts'

/** Each commit costs about 2 ms of CPU, which the nodes and servers then lack. */
const EVERY_MS = 40

/** The result of `work`, and the p99 of small commits in this etcd meanwhile, ms. A thread of its own sends them. */
export async function commitP99During<T>(
  { regionalEndpoints: endpoints, tls }: Pick<LargeRegion, 'regionalEndpoints' | 'tls'>,
  work: () => Promise<T>,
): Promise<[T, number]> {
  await using worker = new Worker(new URL(import.meta.url), { workerData: { endpoints, folder: tls?.folder } })
  await once(worker, 'message')
  const result = await work()
  worker.postMessage('stop', [])
  const [tookMs] = (await once(worker, 'message')) as [number[]]
  return [result, distributionOf(tookMs).p99]
}

if (!isMainThread && parentPort !== null) {
  const { endpoints, folder } = workerData as { endpoints: string[]; folder: string | undefined }
  const tls = folder === undefined ? undefined : await TlsIdentity.open(folder, silentLogger)
  const store = await openEtcdStore({ endpoints, tls, clock: systemClock, log: silentLogger })
  const commit = async (): Promise<number> => {
    const sentMs = performance.now()
    await store.txn({ guards: [], operations: [{ kind: 'put', key: '/bench/probe', value: Buffer.of(1) }] })
    return performance.now() - sentMs
  }
  for (let left = 200; left > 0; left -= 1) await commit()
  // Open loop: a stall counts for every commit that it delays.
  const commits = [commit()]
  const sending = setInterval(() => commits.push(commit()), EVERY_MS)
  parentPort.postMessage('ready', [])
  await once(parentPort, 'message')
  clearInterval(sending)
  parentPort.postMessage(await Promise.all(commits), [])
}
