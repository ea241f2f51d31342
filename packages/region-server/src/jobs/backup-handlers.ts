import { scheduleTexts } from '@meridian/deploy'
import {
  asApplied,
  BACKUP_PLACE_PREFIX,
  backupPlaceKey,
  backupPlacesOf,
  knownRegion,
  toWireJob,
} from '@meridian/global'
import type { BackupPlaceRecord, Confinement, GlobalView, Jobs, OwnershipService } from '@meridian/global'
import type { Clock } from '@meridian/loop'
import type { BackupPlace, JobServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { MeridianError, parseS3Url, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import {
  backupOrder,
  checkIdle,
  restrictedKeyspaces,
  firstBackupStep,
  latestJobOf,
  placeWritten,
} from './backup-job.ts'
import { ageOf, checkedSchedule } from './backup-schedule.ts'
import { nextBackupWallMs } from './backup-scheduler.ts'
import type { RunBackupTask } from './backup-storage.ts'
import { askedBy } from './job-request.ts'
import { awaitPresentValues, checkNoneMissing } from '../payloads/payloads.ts'
import { badField } from '../request-fields.ts'

const PLACES_MAX = 16
const URL_CHARS_MAX = 200
const WITHOUT_MAX = 16
const ATTEMPTS_MAX = 5

export interface BackupJobParts {
  readonly region: RegionId
  readonly globalStore: Store
  readonly globalView: GlobalView
  readonly ownership: Pick<OwnershipService, 'catchUp'>
  readonly jobs: Pick<Jobs, 'begin'>
  readonly confinement: Pick<Confinement, 'has'>
  readonly runBackupTask: RunBackupTask
  readonly clock: Clock
  readonly wallMs: () => number
}

export function backupJobHandlers(
  parts: () => BackupJobParts,
): Omit<HandlersOf<typeof JobServiceDefinition>, 'restartRegion' | 'endForRestart'> {
  return {
    listBackupPlaces: async () => {
      const server = parts()
      checkNoneMissing(server.globalView, BACKUP_PLACE_PREFIX)
      return { places: backupPlacesOf(server.globalView).map((place) => toWirePlace(server, place)) }
    },

    setBackupPlace: async (request, { signal }) => {
      const server = parts()
      const { globalView: view, wallMs } = server
      const { place: name, encrypted, leaveOutRestricted } = request
      const [url, region] = [checkedUrl(request.url), knownRegion(server, request.region)]
      const { next } = await changePlace(server, request, signal, (held) => {
        checkRunsJobs(server, region)
        checkBesideOthers(view, name, url)
        const wanted = { name, url, region, encrypted, leaveOutRestricted }
        if (held === undefined) return { ...wanted, mark: `${name}@${new Date(wallMs()).toISOString()}` }
        const isSame = held.url === url && held.region === region
        if (isSame && held.encrypted === encrypted && held.leaveOutRestricted === leaveOutRestricted) return held
        checkIdle(view, held)
        if (held.url === url) return { ...held, ...wanted }
        // The other bucket has no backup yet.
        const schedule = held.schedule && { ...held.schedule, sinceWallMs: Math.floor(wallMs()) }
        return { ...held, ...wanted, schedule, scheduled: undefined, lastGood: undefined }
      })
      return { place: toWirePlace(server, next) }
    },

    removeBackupPlace: async (request, { signal }) => {
      const server = parts()
      const { held } = await changePlace(server, request, signal, (place) => {
        if (place !== undefined) checkIdle(server.globalView, place)
        return undefined
      })
      return { removed: held !== undefined }
    },

    setBackupSchedule: async (request, { signal }) => {
      const server = parts()
      const wanted = checkedSchedule(request, Math.floor(server.wallMs()))
      const { next } = await changePlace(server, request, signal, () => {
        const place = knownPlace(server.globalView, request.place)
        const sinceWallMs = place.schedule?.sinceWallMs ?? wanted.sinceWallMs
        return { ...place, schedule: { ...place.schedule, ...wanted, sinceWallMs } }
      })
      return { place: toWirePlace(server, next) }
    },

    removeBackupSchedule: async (request, { signal }) => {
      const server = parts()
      const { held } = await changePlace(server, request, signal, () => {
        const place = knownPlace(server.globalView, request.place)
        return place.schedule === undefined ? place : { ...place, schedule: undefined, scheduled: undefined }
      })
      return { removed: held?.schedule !== undefined }
    },

    startBackup: async (request, { caller, signal }) => {
      const server = parts()
      const { globalView: view, ownership, jobs, runBackupTask } = server
      if (request.without.length > WITHOUT_MAX) throw badField('without', `name at most ${WITHOUT_MAX} regions`)
      const without = [...new Set(request.without.map(regionId))].toSorted()
      const asked = request.validateOnly ? undefined : askedBy(request, caller)
      await ownership.catchUp(signal)
      await awaitPresentValues(server, [backupPlaceKey(checkedName(request.place))], signal)
      const place = knownPlace(view, request.place)
      let restricted: string[] = []
      const check = (): void => {
        checkIdle(view, knownPlace(view, place.name))
        if (view.backupPlaces.get(place.name) !== place)
          throw new MeridianError('RANGE_BUSY', `${place.name} changed just now; try again`)
        for (const region of without) knownRegion(server, region)
        if (without.includes(place.region)) throw badField('without', `${place.region} makes the backups of this place`)
        checkRunsJobs(server, place.region)
        restricted = restrictedKeyspaces(view, place)
      }
      if (asked === undefined) {
        check()
        if (place.region !== server.region) {
          const message = `only a server of ${place.region} can try ${place.name}: ask that region`
          throw new MeridianError('NOT_OWNER_REGION', message, { details: { owner: place.region } })
        }
        await runBackupTask({ kind: 'probe', place, url: place.url }, () => {}, signal)
        return { operation: undefined, url: place.url, restrictedKeyspaces: restricted }
      }
      const first = () => {
        check()
        return firstBackupStep(view, { ...place, latest: asked.operation })
      }
      const job = await jobs.begin({ ...asked, ...backupOrder(place, 'request', without) }, first, signal)
      return { operation: toWireJob(job), url: place.url, restrictedKeyspaces: restricted }
    },
  }
}

/** @param change gets the present record. Returns it to change nothing, and undefined to delete it. */
async function changePlace<Next extends BackupPlaceRecord | undefined>(
  { globalStore, globalView: view, ownership, clock }: BackupJobParts,
  { place: name, validateOnly }: { readonly place: string; readonly validateOnly: boolean },
  signal: AbortSignal,
  change: (held: BackupPlaceRecord | undefined) => Next,
): Promise<{ readonly held: BackupPlaceRecord | undefined; readonly next: Next }> {
  const key = backupPlaceKey(checkedName(name))
  await ownership.catchUp(signal)
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
    // A place is also compared with the others.
    await awaitPresentValues({ globalView: view, clock }, [BACKUP_PLACE_PREFIX], signal)
    const held = view.backupPlaces.get(name)
    if (held === undefined && view.record(key) !== undefined)
      throw new MeridianError(
        'VERSION_MISMATCH',
        `this server cannot read the place ${name}: ask one of a newer version`,
      )
    const next = change(held)
    if (validateOnly || next === held) return { held, next }
    const deleted = { guards: [asApplied(view, key)], operations: [{ kind: 'delete', key } as const] }
    const outcome = await globalStore.txn(next === undefined ? deleted : placeWritten(view, next), signal)
    await view.mirror.waitFor(outcome.revision, signal)
    if (outcome.committed) return { held, next }
  }
  throw new MeridianError('RANGE_BUSY', `others are changing ${name} at the same time; try again`)
}

/** It is also the name of files on the servers. */
function checkedName(name: string): string {
  if (/^[a-z][a-z0-9-]{0,31}$/.test(name)) return name
  throw badField(
    'place',
    'write the name of a place: 1 to 32 lower-case letters, digits and "-", beginning with a letter',
  )
}

function checkedUrl(text: string): string {
  if (text.length <= URL_CHARS_MAX && parseS3Url(text) !== undefined) return text.replace(/\/$/, '')
  throw badField(
    'url',
    `write s3://BUCKET/PREFIX with letters, digits, ".", "_" and "-", at most ${URL_CHARS_MAX} characters`,
  )
}

function knownPlace(view: GlobalView, name: string): BackupPlaceRecord {
  const place = view.backupPlaces.get(checkedName(name))
  if (place !== undefined) return place
  const known = backupPlacesOf(view).map((each) => each.name)
  throw badField(
    'place',
    `there is no ${name}; known are: ${known.join(', ') || 'none'}. Add one: meridian backup place set`,
  )
}

function checkBesideOthers(view: GlobalView, name: string, url: string): void {
  const others = backupPlacesOf(view).filter((other) => other.name !== name)
  if (others.length >= PLACES_MAX) throw badField('place', `there are ${PLACES_MAX} places already; remove one`)
  const shared = others.find((other) => `${other.url}/`.startsWith(`${url}/`) || url.startsWith(`${other.url}/`))
  if (shared !== undefined) throw badField('url', `it overlaps ${shared.url} of ${shared.name}; use another prefix`)
}

function checkRunsJobs({ confinement, globalView }: BackupJobParts, region: RegionId): void {
  if (confinement.has(region)) throw badField('region', `${region} is confined, so its servers run no jobs`)
  if ((globalView.regions.get(region)?.servers.length ?? 0) === 0) throw badField('region', `${region} has no servers`)
}

function toWirePlace({ globalView: view, wallMs }: BackupJobParts, record: BackupPlaceRecord): BackupPlace {
  const { name: place, url, region, encrypted, leaveOutRestricted, schedule, lastGood: good } = record
  const [age, job] = [ageOf(record, wallMs()), latestJobOf(view, record)]
  return {
    place,
    url,
    region,
    encrypted,
    leaveOutRestricted,
    schedule: schedule && { ...scheduleTexts(schedule), next: timeText(nextBackupWallMs(view, record) ?? 0) },
    lastGood: good && {
      backup: good.backup,
      time: timeText(good.wallMs),
      checksum: good.checksum,
      bytes: BigInt(good.bytes),
      restrictedRanges: good.restricted,
      operation: good.operation,
    },
    lastJob: job && toWireJob(job),
    overdue: age !== undefined && age.ageMs > age.maxAgeMs,
  }
}

const timeText = (wallMs: number): string => new Date(wallMs).toISOString()
