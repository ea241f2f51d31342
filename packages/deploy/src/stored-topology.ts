import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { NATS_CONF_FILE, render } from './render.ts'
import { withoutPeers } from './render/nats-conf.ts'
import { readIfThere, writeRendered } from './rendered-folder.ts'
import { parseTopology } from './topology-file.ts'
import type { Topology } from './topology.ts'
import { replaceFile } from './write-file.ts'

export const TOPOLOGY_FILE = 'topology.yaml'
const FOLLOWS_FILE = 'FOLLOWS'
const FOLLOWS_TEXT = `This folder follows the topology record of its cluster, so changes made here are overwritten.
To change the record: meridian topology apply FILE
`

/** Whether the folder has ever been written from the record of a cluster. */
export const followsRecord = (regionsDir: string): boolean => existsSync(join(regionsDir, FOLLOWS_FILE))

/**
 * Writes the text of the record as `topology.yaml`, and renders it. After a kill, call it again.
 *
 * A file of NATS stays as it is if only its peers differ. NATS would refuse its next reload, and it accepts a peer that it
 * does not know.
 *
 * @param starting the folder of a machine whose NATS does not run
 * @throws MeridianError CONFIG_INVALID if the text is not valid, or a file cannot be written
 */
export async function storeTopology(regionsDir: string, text: string, starting?: string): Promise<Topology> {
  const path = resolve(regionsDir, TOPOLOGY_FILE)
  const topology = parseTopology(text, path)
  const files = render(topology)
  for (const [file, wanted] of files) {
    if (!file.endsWith(`/${NATS_CONF_FILE}`) || file === `${starting}/${NATS_CONF_FILE}`) continue
    const found = await readIfThere(join(regionsDir, file))
    if (found !== undefined && withoutPeers(found) === withoutPeers(wanted)) files.set(file, found)
  }
  if ((await readIfThere(path)) !== text) await replaceFile(path, text)
  if (!followsRecord(regionsDir)) await replaceFile(join(regionsDir, FOLLOWS_FILE), FOLLOWS_TEXT)
  await writeRendered(regionsDir, files)
  return topology
}
