import { MeridianError } from '@meridian/topology'
import { healthAddresses, parseRegionFolder } from '../region-folder.ts'
import { regionProcesses } from '../region-processes.ts'
import { machinesOf } from '../machines.ts'
import { render } from '../render.ts'
import { tlsFolder } from '../tls-folder.ts'
import type { Topology } from '../topology.ts'
import { composeFiles } from './compose.ts'
import { kustomizeFiles } from './kustomize.ts'
import { BINARIES, startedAlone } from './machine-plan.ts'
import type { MachinePlan } from './machine-plan.ts'
import { systemdFiles } from './systemd.ts'

const FORMATS = new Map([
  ['systemd', systemdFiles],
  ['compose', composeFiles],
  ['kustomize', kustomizeFiles],
])

/**
 * The configuration of all regions, and beside that of each machine the files with which systemd, Docker Compose or
 * Kubernetes runs it: path -> content.
 *
 * @throws MeridianError INVALID_ARGUMENT for an unknown format
 */
export function renderDeployment(topology: Topology, format: string): Map<string, string> {
  const filesOf = FORMATS.get(format)
  if (filesOf === undefined) {
    const known = [...FORMATS.keys()].join(', ')
    throw new MeridianError('INVALID_ARGUMENT', `${JSON.stringify(format)} is not a format; use ${known}`)
  }
  const files = render(topology)
  for (const machine of topology.regions.flatMap(machinesOf)) {
    const own = [...files].flatMap(([path, text]) =>
      path.startsWith(`${machine.folder}/`) ? [[path.slice(machine.folder.length + 1), text] as const] : [],
    )
    const configDir = `/etc/meridian/${machine.folder}`
    const dataDir = `/var/lib/meridian/regions/${machine.folder}`
    const folder = parseRegionFolder(configDir, new Map(own))
    const tlsOf = (process: string) => (topology.tls === undefined ? undefined : tlsFolder(topology.tls, process))
    const plan: MachinePlan = {
      name: machine.name,
      configDir,
      dataDir,
      processes: regionProcesses({ folder, dataDir, binaries: BINARIES, baseEnv: {} }).map((spec) =>
        startedAlone(spec, tlsOf(spec.name)),
      ),
      health: healthAddresses(folder),
      tlsOf,
      // The processes get what is in the others as environment variables.
      configFiles: own.map(([file]) => file).filter((file) => !file.endsWith('.env')),
    }
    for (const [file, text] of filesOf(plan)) files.set(`${machine.folder}/${file}`, text)
  }
  return files
}
