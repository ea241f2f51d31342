import { isMeridianError } from '@meridian/topology'
import { Lanes } from './lanes.ts'
import { manifestFile, piecesOf, readManifest } from './manifest.ts'
import type { Manifest } from './manifest.ts'
import { damageOf } from './part.ts'
import type { BackupPlace } from './storage.ts'

/** The name that `idOfStamp` gives. Only backups with such a name are built on, counted and removed. */
const BACKUP_ID = /^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d-\d{3}Z$/
const DELETED_AT_ONCE = 16

export interface KeptBackup {
  readonly id: string
  /** Undefined: it cannot be read, or the backup is incomplete: it is being made, or was interrupted. */
  readonly manifest: Manifest | undefined
  /** What shows without a look into its other files: the manifest cannot be read, or a file is missing. */
  readonly problem?: string
}

export interface KeptBackups {
  /** By name, so the oldest first. */
  readonly backups: readonly KeptBackup[]
  /** Files that no complete backup needs. */
  readonly unused: readonly string[]
}

const folderOf = (file: string): string => file.slice(0, Math.max(0, file.lastIndexOf('/')))
const isIncomplete = ({ manifest, problem }: KeptBackup): boolean => manifest === undefined && problem === undefined
/** In a folder of another name, the manifest may be that of another program. */
const isUnreadable = ({ id, manifest, problem }: KeptBackup): boolean =>
  manifest === undefined && problem !== undefined && BACKUP_ID.test(id)
const ownOf = ({ backups }: KeptBackups): readonly KeptBackup[] => backups.filter(({ id }) => BACKUP_ID.test(id))

/** @throws MeridianError CONFIG_INVALID if the place cannot be listed */
export async function backupsIn(place: BackupPlace): Promise<KeptBackups> {
  const listed = new Set(await place.list())
  const ids = [...new Set([...listed].map(folderOf))].filter(
    (id) => BACKUP_ID.test(id) || (!id.includes('/') && listed.has(manifestFile(id))),
  )
  const found = await Promise.all(ids.toSorted().map((id) => keptBackup(place, id, listed)))
  const used = new Set<string>()
  for (const { id, manifest } of found) {
    if (manifest === undefined) continue
    used.add(manifestFile(id))
    for (const { file } of piecesOf(manifest)) used.add(file)
  }
  // Nobody knows which files an unreadable backup needs: any of its own folder, or of an older one.
  const unreadable = found.filter(isUnreadable).map(({ id }) => id)
  const isHeld = (folder: string): boolean => unreadable.some((id) => folder <= id)
  const unused = [...listed].filter(
    (file) => BACKUP_ID.test(folderOf(file)) && !used.has(file) && !isHeld(folderOf(file)),
  )
  // A backup that was removed may have files that later ones share. It is none any more.
  const begun = new Set(unused.map(folderOf))
  return { backups: found.filter((each) => !isIncomplete(each) || begun.has(each.id)), unused }
}

async function keptBackup(place: BackupPlace, id: string, listed: ReadonlySet<string>): Promise<KeptBackup> {
  if (!listed.has(manifestFile(id)) && !listed.has(`${id}/`)) return { id, manifest: undefined }
  try {
    const manifest = await readManifest(place, id)
    const missing = manifest && piecesOf(manifest).find(({ file }) => !listed.has(file))
    return missing === undefined
      ? { id, manifest }
      : { id, manifest, problem: `${place.name}/${missing.file} is missing` }
  } catch (error) {
    if (!isMeridianError(error, 'CONFIG_INVALID')) throw error
    return { id, manifest: undefined, problem: error.message }
  }
}

export const newestOf = (kept: KeptBackups): KeptBackup | undefined =>
  ownOf(kept).findLast(({ manifest }) => manifest !== undefined)

/** For people: what is wrong with a backup. */
export const brokenText = (backup: KeptBackup): string =>
  `${backup.id} cannot be restored: ${backup.problem}` +
  (isUnreadable(backup) ? '. Files of older backups stay until it is readable, or you delete its manifest.json' : '')

export interface PrunedBackups {
  /** Ids of the backups that are gone. */
  readonly removed: readonly string[]
  /** Ids of incomplete backups that stay, because they may be running. */
  readonly incomplete: readonly string[]
}

/**
 * Removes what is older than the newest `keep` intact backups, and what is left of interrupted ones. It reads those backups
 * before it removes one. The newest backup that has the data of all ranges stays too.
 *
 * @param onProblem is told of each backup that does not count, and each file that cannot be deleted
 * @param isChosen other complete backups stay, and do not count
 */
export async function pruneBackups(
  place: BackupPlace,
  keep: number,
  onProblem: (problem: string) => void = () => {},
  isChosen: (id: string, manifest: Manifest) => boolean = () => true,
): Promise<PrunedBackups> {
  const kept = await backupsIn(place)
  const complete = ownOf(kept).filter(({ id, manifest }) => manifest !== undefined && isChosen(id, manifest))
  for (const backup of kept.backups.filter(isUnreadable)) onProblem(brokenText(backup))
  const read = new Map<string, string | undefined>()
  const old: string[] = []
  let [intact, hasAllRanges] = [0, false]
  for (const backup of complete.toReversed()) {
    const isWhole = backup.manifest?.lost.length === 0
    if (intact >= keep && (hasAllRanges || !isWhole)) {
      if (await deleted(place, manifestFile(backup.id), onProblem)) old.push(backup.id)
      continue
    }
    const problem = backup.problem ?? (complete.length > keep ? await damageIn(place, backup, read) : undefined)
    if (problem !== undefined) {
      onProblem(brokenText({ ...backup, problem }))
      continue
    }
    if (intact >= keep) onProblem(`${backup.id} stays, because all newer backups lack the data of a range`)
    intact += 1
    hasAllRanges ||= isWhole
  }
  const removed = new Set([...old, ...(await removeUnused(place, await backupsIn(place), onProblem))])
  const incomplete = kept.backups.filter((each) => isIncomplete(each) && !removed.has(each.id))
  return { removed: [...removed].toSorted(), incomplete: incomplete.map(({ id }) => id) }
}

/** @param read what is wrong with the files that were read already: backups share most of them */
async function damageIn(
  place: BackupPlace,
  { manifest }: KeptBackup,
  read: Map<string, string | undefined>,
): Promise<string | undefined> {
  for (const piece of manifest === undefined ? [] : piecesOf(manifest)) {
    const key = `${piece.sha256} ${piece.bytes} ${piece.file}`
    if (!read.has(key)) read.set(key, await damageOf(place, piece))
    if (read.get(key) !== undefined) return read.get(key)
  }
  return undefined
}

/**
 * Deletes the files that no complete backup needs, unless an incomplete backup is the newest: it may be running elsewhere, and
 * use any of them. A running backup has a file before it looks for files to share, so it never shares one that is deleted here.
 *
 * @param kept what is there now
 * @param onProblem is told of each file that cannot be deleted
 * @returns the ids of the interrupted backups that are gone
 */
export async function removeUnused(
  place: BackupPlace,
  kept: KeptBackups,
  onProblem: (problem: string) => void = () => {},
): Promise<readonly string[]> {
  if (ownOf(kept).at(-1)?.manifest === undefined) return []
  const gone = new Set(kept.backups.filter(isIncomplete).map(({ id }) => id))
  const deleting = new Lanes(DELETED_AT_ONCE)
  for (const file of kept.unused) {
    await deleting.add(file, async () => {
      if (!(await deleted(place, file, onProblem))) gone.delete(folderOf(file))
    })
  }
  await deleting.ended()
  return [...gone]
}

async function deleted(place: BackupPlace, file: string, onProblem: (problem: string) => void): Promise<boolean> {
  try {
    await place.delete(file)
    return true
  } catch (error) {
    if (!isMeridianError(error, 'CONFIG_INVALID')) throw error
    onProblem(`${file} is not deleted: ${error.message}`)
    return false
  }
}
