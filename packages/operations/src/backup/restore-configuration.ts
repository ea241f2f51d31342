import { scheduleTexts, SETTING_NAMES, settingText } from '@meridian/deploy'
import {
  ACCESS_KEY,
  BACKUP_PLACE_PREFIX,
  backupPlaceCodec,
  decodeAccess,
  DRILLS_KEY,
  drillsCodec,
  hasNoRoles,
  PREFERENCE_KEY,
} from '@meridian/global'
import type { AccessRecord, BackupPlaceRecord } from '@meridian/global'
import { ReadTierResponse } from '@meridian/protocol'
import { decodeSettings, DRAIN_PREFIX, messageOf, SETTINGS_KEY, shellWord, TOPOLOGY_KEY } from '@meridian/topology'
import { readPart } from './part.ts'
import { recordsOf } from './restore-backup.ts'
import type { Records, RestoreOptions } from './restore-backup.ts'

export interface RestoredConfiguration {
  /** `kept`: the cluster has roles of its own. `none`: neither it nor the backup has any. */
  readonly roles: 'restored' | 'kept' | 'none' | 'failed'
  /** Why they failed. */
  readonly rolesError?: string
  /** Commands that set what the backup has and the cluster lacks. */
  readonly leftOut: readonly string[]
}

export const recordsOfBackup = ({ files, manifest }: RestoreOptions): Promise<Records> =>
  recordsOf(readPart(files, manifest.global.records, ReadTierResponse))

/**
 * Restores the roles into a cluster that has none, and finds what else differs. Settings stay, because the files of the
 * regions have to agree with some. It never throws: the data is back by now, and the command has to say so.
 *
 * @param storeAccess the last call of a restore: afterwards the caller has only the roles that the backup gives
 */
export async function restoreConfiguration(
  backup: Records,
  present: Records,
  storeAccess: (record: Buffer) => Promise<unknown>,
): Promise<RestoredConfiguration> {
  const has = new Set(commandsOf(present))
  const leftOut = commandsOf(backup).filter((line) => !has.has(line))
  const [record, own] = [backup.get(ACCESS_KEY), present.get(ACCESS_KEY)]
  try {
    if (own !== undefined && !hasNoRoles(decodeAccess(own))) return { roles: 'kept', leftOut }
    if (record === undefined || hasNoRoles(decodeAccess(record))) return { roles: 'none', leftOut }
    await storeAccess(record)
    const restored = new Set(roleCommands(decodeAccess(record)))
    return { roles: 'restored', leftOut: leftOut.filter((line) => !restored.has(line)) }
  } catch (error) {
    return { roles: 'failed', rolesError: messageOf(error), leftOut }
  }
}

/** The commands that configure a new cluster as these records say. Roles come last, because they can end the rights of `admin`. */
const commandsOf = (records: Records): readonly string[] =>
  [...records]
    .toSorted(([a], [b]) => Number(a === ACCESS_KEY) - Number(b === ACCESS_KEY))
    .flatMap(([key, value]) => {
      try {
        return commandsFor(key, value)
      } catch {
        return [`# this version cannot read the record ${key}`]
      }
    })

function commandsFor(key: string, value: Buffer): readonly string[] {
  if (key === SETTINGS_KEY)
    return SETTING_NAMES.map((name) => command('config', 'set', name, settingText(decodeSettings(value), name)))
  // The new cluster may have other machines, so the topology is its own file.
  if (key === TOPOLOGY_KEY) return [command('topology', 'apply')]
  if (key === DRILLS_KEY) return drillsCodec.decode(value).allowed ? [command('config', 'set', 'drills', 'on')] : []
  if (key === PREFERENCE_KEY) return [command('leader', 'prefer', value.toString())]
  if (key.startsWith(DRAIN_PREFIX)) return [command('region', 'evacuate', key.slice(DRAIN_PREFIX.length))]
  if (key.startsWith(BACKUP_PLACE_PREFIX)) return placeCommands(backupPlaceCodec.decode(value))
  if (key !== ACCESS_KEY) return []
  const access = decodeAccess(value)
  return [...(access.confined ?? []).map((region) => command('access', 'confine', region)), ...roleCommands(access)]
}

function placeCommands({
  name,
  url,
  region,
  encrypted,
  leaveOutRestricted,
  schedule,
}: BackupPlaceRecord): readonly string[] {
  const options = [...(encrypted ? ['--encrypted'] : []), ...(leaveOutRestricted ? ['--leave-out-restricted'] : [])]
  const place = command('backup', 'place', 'set', name, url, '--in', region, ...options)
  if (schedule === undefined) return [place]
  const { every, at, keep, maxAge } = scheduleTexts(schedule)
  const terms = ['--every', every, '--at', at, '--keep', String(keep), '--max-age', maxAge]
  return [place, command('backup', 'schedule', 'set', name, ...terms)]
}

function roleCommands({ roles, issuer, secondPerson, grants }: AccessRecord): readonly string[] {
  const groups = issuer?.groupsClaim ? ['--groups-claim', issuer.groupsClaim] : []
  const officersLast = grants.toSorted(
    (a, b) => Number(a.roles.includes('security-officer')) - Number(b.roles.includes('security-officer')),
  )
  return [
    ...roles.map(({ name, permissions }) => command('access', 'role', name, ...permissions)),
    ...(issuer === undefined
      ? []
      : [
          command(
            'access',
            'issuer',
            issuer.url,
            '--client-id',
            issuer.clientId,
            '--name-claim',
            issuer.nameClaim,
            ...groups,
            ...(issuer.trustsAddresses === true ? ['--trust-addresses'] : []),
          ),
        ]),
    ...(secondPerson ? [] : [command('access', 'second-person', 'off')]),
    ...officersLast.map(({ subject, roles: held }) => command('access', 'grant', subject, ...held)),
  ]
}

/** People paste these lines into a shell. */
const command = (...words: readonly string[]): string => ['meridian', ...words].map(shellWord).join(' ')
