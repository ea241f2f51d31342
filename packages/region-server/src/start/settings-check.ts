import { bindingDifferences, differenceText, settingsComplaint, settingsIn } from '@meridian/deploy'
import type { ProcessConfig } from '@meridian/deploy'
import type { Logger } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import type { SettingsRecord } from '@meridian/topology'

/**
 * Compares the file of this process with the settings of the world. The process uses those of the world in any case, and
 * the file's leases do not matter. If the file still has an earlier value, this is only logged: a crash after a change must
 * not keep a region down.
 *
 * @throws MeridianError CONFIG_INVALID when somebody changed a setting in this file alone
 */
export function checkSettings(config: ProcessConfig, world: SettingsRecord, log: Logger): void {
  const differences = bindingDifferences(settingsIn(config), world)
  const wrong = differences.filter(({ outdated }) => !outdated)
  if (wrong.length > 0) {
    const texts = wrong.map((difference) => differenceText(difference, config.file))
    throw new MeridianError('CONFIG_INVALID', texts.join('\n'))
  }
  for (const { name, file, world: value } of differences) {
    log.warn({ setting: name, file: config.file, says: file, used: value }, 'the configuration file is out of date')
  }
  // The file's `regionRenew` was checked only against the file's own lease.
  const complaint = settingsComplaint(world, config)
  if (complaint !== undefined) log.warn({ file: config.file, complaint }, 'the settings of the cluster do not fit')
}
