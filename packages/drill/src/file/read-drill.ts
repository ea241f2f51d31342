import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { isAlias, isCollection, parseDocument } from 'yaml'
import { HOME } from '@meridian/cli'
import { parseYaml, readConfig } from '@meridian/deploy'
import type { Problem } from '@meridian/deploy'
import { isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import { drillFile } from './drill-file.ts'
import type { Drill, StepName } from './drill-file.ts'
import { isFault, needsPostgres } from './step-kinds.ts'

const CATALOGUE = join(HOME, 'chaos/drills')
const EXTENSION = '.yaml'
/** Every value stays the text that it is, so that `0755` is not written again as `755`. */
const AS_WRITTEN = { schema: 'failsafe' } as const
const SETTING = /^([A-Za-z][\w-]*(?:\.[\w-]+)*)=(\s*\S.*)$/s

export interface DrillSource {
  readonly drill: Drill
  /** The file, with the changes of `--set`. */
  readonly text: string
}

/** The names of the drills that come with the program. */
export async function catalogue(): Promise<string[]> {
  const files = (await readdir(CATALOGUE)).filter((file) => file.endsWith(EXTENSION))
  return files.map((file) => file.slice(0, -EXTENSION.length)).toSorted()
}

/**
 * @param named a path, or without a dot and a slash a name of the catalogue
 * @throws MeridianError INVALID_ARGUMENT; as `parseDrill`
 */
export async function readDrill(named: string, settings: readonly string[] = []): Promise<DrillSource> {
  if (/[./]/.test(named)) return parseDrill(await readConfig(named), named, settings)
  if (!(await catalogue()).includes(named))
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `the catalogue has no drill ${JSON.stringify(named)}: see meridian drill list, or write ./${named} for a file`,
    )
  return parseDrill(await readConfig(join(CATALOGUE, named + EXTENSION)), named, settings)
}

/**
 * @param settings each `PATH=VALUE`, such as `objectives.recoveryTime=20s`. The value is YAML.
 * @throws MeridianError CONFIG_INVALID with line and column; INVALID_ARGUMENT for a setting
 */
export function parseDrill(text: string, file: string, settings: readonly string[] = []): DrillSource {
  const drill = parseYaml(drillFile, text, file, misplacedSteps)
  if (settings.length === 0) return { drill, text }
  const document = parseDocument(text, AS_WRITTEN)
  for (const setting of settings) {
    const [, path, value] = SETTING.exec(setting) ?? []
    if (path === undefined || value === undefined) throw refused(setting, 'write FIELD=VALUE, such as region=eu-west')
    const { contents, errors } = parseDocument(value, AS_WRITTEN)
    if (errors.length > 0 || isAlias(contents)) throw refused(setting, 'the value is not YAML: put it in quotes')
    const keys = path.split('.')
    const list = keys.findIndex((key, at) => /^\d+$/.test(key) && !isCollection(document.getIn(keys.slice(0, at + 1))))
    if (list >= 0) throw refused(setting, `the file has no ${keys.slice(0, list + 1).join('.')}; lists count from 0`)
    try {
      document.setIn(keys, contents)
    } catch (error) {
      throw refused(setting, messageOf(error))
    }
  }
  const changed = String(document)
  try {
    return { drill: parseYaml(drillFile, changed, '', misplacedSteps), text: changed }
  } catch (error) {
    if (!isMeridianError(error)) throw error
    // Lines of the changed text mean nothing to the user.
    throw new MeridianError('INVALID_ARGUMENT', error.message.replaceAll(/^:\d+:\d+/gm, '--set'))
  }
}

const refused = (setting: string, why: string): MeridianError =>
  new MeridianError('INVALID_ARGUMENT', `--set ${setting}: ${why}`)

/** Steps that need an earlier one, or contradict themselves. */
function misplacedSteps(raw: unknown): Problem[] {
  const { steps = [], workload, lab } = drillFile.safeParse(raw).data ?? {}
  if (lab?.synchronous === true && workload?.kind !== 'postgres')
    return [{ path: ['lab', 'synchronous'], message: 'it needs workload: { kind: postgres }' }]
  return steps.flatMap((step, at) => {
    const before: StepName[] = steps.slice(0, at).map(({ name }) => name)
    const problem = (message: string): Problem[] => [{ path: ['steps', at], message }]
    if (needsPostgres(step) && workload?.kind !== 'postgres') return problem('it needs workload: { kind: postgres }')
    if (step.name === 'change-password' && workload?.writes !== 'all')
      return problem('it needs workload: { kind: postgres, writes: all }')
    if (step.name === 'merge' && !before.includes('split')) return problem('put a step split before merge')
    const target: Readonly<Record<string, unknown>> = typeof step.with === 'object' ? step.with : {}
    const { process, zone, node, from, region } = target
    if (from !== undefined && from === region) return problem('from names the other end of the link, not its region')
    if ((zone ?? node) !== undefined && ['leader', 'controller', 'voter', 'etcd', 'nats'].includes(String(process)))
      return problem(`zone and node cannot narrow down ${String(process)}: leave them out`)
    const isAboutFault =
      step.name === 'heal' ||
      step.name === 'fail-over' ||
      (step.name === 'until' && /^(taken|new|writes-stop)/.test(step.with))
    return isAboutFault && !before.some(isFault) ? problem('put a fault before it, such as: - lose: {}') : []
  })
}
