import { formatDuration, MeridianError, parseDuration } from '@meridian/topology'
import type { SettingsRecord, SharedSettings } from '@meridian/topology'
import type { ProcessConfig } from './process-config.ts'
import { moratoriumComplaint } from './timing.ts'

/** Maps the name of a setting in files and commands to its field in the record and its place in `meridian.yaml`. */
export const SETTINGS = {
  regionLease: { field: 'regionLeaseMs', place: 'timing.regionLease' },
  nodeLease: { field: 'nodeLeaseMs', place: 'timing.nodeLease' },
  maxClockOffset: { field: 'maxClockOffsetMs', place: 'timing.maxClockOffset' },
  moratorium: { field: 'moratorium', place: 'moratorium' },
} as const satisfies Readonly<Record<string, { readonly field: keyof SharedSettings; readonly place: string }>>

export type SettingName = keyof typeof SETTINGS
export const SETTING_NAMES = Object.keys(SETTINGS) as readonly SettingName[]

type Told = Pick<ProcessConfig, 'timing' | 'moratorium'>

/** The shared settings in a configuration file. */
export function settingsIn({ timing, moratorium }: Told): SharedSettings {
  const { regionLeaseMs, nodeLeaseMs, maxClockOffsetMs } = timing
  return { regionLeaseMs, nodeLeaseMs, maxClockOffsetMs, moratorium }
}

/** As written in files: `9s`, `true`. */
export function settingText(settings: SharedSettings, name: SettingName): string {
  const value = settings[SETTINGS[name].field]
  return typeof value === 'boolean' ? String(value) : formatDuration(value)
}

/** @throws MeridianError INVALID_ARGUMENT for an unknown name or an invalid value */
export function parseSetting(name: string, text: string): Partial<SharedSettings> {
  const known = SETTING_NAMES.find((each) => each === name)
  if (known === undefined) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `unknown setting ${JSON.stringify(name)}; use ${SETTING_NAMES.join(', ')} or drills`,
    )
  }
  const { field } = SETTINGS[known]
  if (field === 'moratorium') {
    if (text === 'true' || text === 'false') return { moratorium: text === 'true' }
    throw new MeridianError('INVALID_ARGUMENT', `moratorium must be true or false, not ${JSON.stringify(text)}`)
  }
  const ms = parseDuration(text)
  if (ms !== undefined) return { [field]: ms }
  throw new MeridianError('INVALID_ARGUMENT', `${JSON.stringify(text)} is not a duration such as 9s or 500ms`)
}

/** A difference between a file and the running world. */
export interface SettingDifference {
  readonly name: SettingName
  readonly file: string
  readonly world: string
  /** The world used the file's value earlier, so the file is out of date. Otherwise only this file was changed. */
  readonly outdated: boolean
}

export function settingDifferences(file: SharedSettings, world: SettingsRecord): readonly SettingDifference[] {
  return SETTING_NAMES.flatMap((name) => {
    const texts = { file: settingText(file, name), world: settingText(world, name) }
    if (texts.file === texts.world) return []
    return [{ name, ...texts, outdated: world.earlier.some((before) => settingText(before, name) === texts.file) }]
  })
}

/**
 * The differences that a file has to correct. Nodes and agents read `maxClockOffset` from their files, and `moratorium` decides
 * which timing a file may have. A lease in a file is only the first value of a new cluster.
 */
export const bindingDifferences = (file: SharedSettings, world: SettingsRecord): readonly SettingDifference[] =>
  settingDifferences(file, world).filter(({ name }) => name === 'maxClockOffset' || name === 'moratorium')

/** One sentence with the setting, both values, the file and what to do. */
export function differenceText({ name, file, world }: SettingDifference, path: string): string {
  return (
    `${SETTINGS[name].place} is ${file} in ${path} and ${world} in the running cluster: set it to ${world} there, or in the ` +
    `topology file that it is rendered from; to change the running cluster, use "meridian config set ${name} ${file}"`
  )
}

/** Minimum and maximum, ms. */
const BOUNDS = {
  // Nodes ask every 2 s how much of the lease is left, and a third of it may have passed since the last renewal.
  regionLease: [4000, 3_600_000],
  // Renewals of nodes are committed every half second.
  nodeLease: [1000, 3_600_000],
  // Must be more than servers may set timestamps ahead of their clock.
  maxClockOffset: [250, 60_000],
} as const

/** Why these settings are invalid; undefined if they are valid. */
export function settingsComplaint(settings: SharedSettings, { timing }: Pick<Told, 'timing'>): string | undefined {
  for (const name of ['regionLease', 'nodeLease', 'maxClockOffset'] as const) {
    const [least, most] = BOUNDS[name]
    const ms = settings[SETTINGS[name].field]
    if (ms < least || ms > most) return `${name} must be from ${formatDuration(least)} to ${formatDuration(most)}`
  }
  return settings.moratorium ? moratoriumComplaint({ ...timing, ...settings }) : undefined
}
