import { connect } from '@meridian/client'
import { parseTimestamp } from '@meridian/hlc'
import { systemClock as clock } from '@meridian/loop'
import {
  backupsIn,
  BackupWorld,
  checkKey,
  checksumOf,
  createBackup,
  placeOf,
  pruneBackups,
  readSecret,
  sizeOf,
  verifyBackup,
} from '@meridian/operations'
import type { BackupFiles, Manifest } from '@meridian/operations'
import type { BackupTask, BackupTaskResults } from '@meridian/region-server'
import { counted, MeridianError } from '@meridian/topology'
import type { TaskOrder } from './messages.ts'

/** Timeout of a call, and how long to look for the leader of a shard, ms. It outlasts a failover of a region. */
const PATIENCE_MS = 60_000

type OnProgress = (phase: string, note: string) => void

/** What `backup create`, `verify` and `prune` do, for a job. The account of S3 is in the environment. */
export async function doTask(order: TaskOrder, onProgress: OnProgress): Promise<BackupTaskResults[BackupTask['kind']]> {
  const { task, keyFile } = order
  // The server ends the whole process instead.
  const { signal } = new AbortController()
  const place = placeOf(task.url, { clock, signal })
  const secret = await readSecret(keyFile)
  switch (task.kind) {
    case 'probe':
      await place.list()
      return {}
    case 'contents': {
      const places = [place, placeOf(task.scheduled, { clock, signal })]
      const found = await Promise.all(places.map((each) => contents({ place: each, secret })))
      return {
        ranges: found.flatMap(({ ranges }) => ranges),
        incomplete: found.flatMap(({ incomplete }) => incomplete),
      }
    }
    case 'make':
      return make(order, task, { place, secret }, onProgress, signal)
    case 'prune': {
      const problems: string[] = []
      const isOwn = (id: string, { mark }: Manifest): boolean => mark === task.mark && id <= task.good
      const { removed } = await pruneBackups(place, task.keep, (problem) => problems.push(problem), isOwn)
      return { removed: removed.length, problems }
    }
  }
}

async function contents({ place, secret }: Omit<BackupFiles, 'id'>): Promise<BackupTaskResults['contents']> {
  const found = new Map<string, BackupTaskResults['contents']['ranges'][number]>()
  const { backups, unused } = await backupsIn(place)
  for (const { id, manifest, problem } of backups) {
    if (manifest === undefined && problem !== undefined) throw new MeridianError('CONFIG_INVALID', problem)
    if (manifest === undefined) continue
    const files = { place, id, secret: manifest.encrypted ? secret : undefined }
    checkKey(manifest, files)
    const withData = new Set(manifest.data.map(({ rangeId }) => rangeId))
    const { ranges } = await BackupWorld.read(files, { ...manifest, regions: {} })
    for (const { keyspace, start, end } of ranges.filter(({ rangeId }) => withData.has(rangeId)))
      found.set(JSON.stringify([keyspace, start, end]), { backup: `${place.name}/${id}`, keyspace, start, end })
  }
  const incomplete = unused.flatMap((file) => /^(.+)\/range-\d+\.data/.exec(file)?.[1] ?? [])
  return { ranges: [...found.values()], incomplete: [...new Set(incomplete)].map((id) => `${place.name}/${id}`) }
}

async function make(
  { servers, region, hosts, tls }: TaskOrder,
  task: Extract<BackupTask, { kind: 'make' }>,
  { place, secret }: Omit<BackupFiles, 'id'>,
  onProgress: OnProgress,
  signal: AbortSignal,
): Promise<BackupTaskResults['make']> {
  const create = async () => {
    await using client = await connect({ servers, region, hosts, tls, timeoutMs: PATIENCE_MS })
    return await createBackup({
      client,
      clock,
      to: place,
      secret,
      without: task.without,
      storedIn: task.place,
      mark: task.mark,
      timeoutMs: PATIENCE_MS,
      signal,
      onProgress: (note) => onProgress('copy', note),
    })
  }
  const { id, manifest, warnings } = await create()
  const backup = `${place.name}/${id}`
  const { problems } = await verifyBackup({ place, id, secret }, signal, (note) => onProgress('verify', note))
  const lost = manifest.lost.length === 0 ? [] : [`it lacks the data of range ${manifest.lost.join(', ')}`]
  if (problems.length > 0 || lost.length > 0)
    throw new MeridianError('UNAVAILABLE', `${backup} is stored, and is not good: ${[...problems, ...lost].join('; ')}`)
  const { restricted = [], leftOut = [] } = manifest
  return {
    backup,
    wallMs: parseTimestamp(manifest.stamp).wallMs,
    checksum: checksumOf(manifest),
    bytes: sizeOf(manifest),
    restricted: restricted.length,
    remarks: [...leftOutText(restricted, 'their residency'), ...leftOutText(leftOut, 'their node pool'), ...warnings],
  }
}

function leftOutText(ranges: readonly { readonly keyspace: string }[], why: string): string[] {
  const keyspaces = [...new Set(ranges.map(({ keyspace }) => keyspace))].join(', ')
  return ranges.length === 0 ? [] : [`left out because of ${why}: ${counted(ranges.length, 'range')} of ${keyspaces}`]
}
