/** A cluster of `init` has its certificates and secrets among the data. One that has changed over from files keeps its folders. */
import { existsSync } from 'node:fs'
import { mkdtemp, rmdir } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { parseTopology, secretsOf } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import { readFileUpToSync } from '@meridian/loop'
import { codeOf, MeridianError } from '@meridian/topology'
import { STATE } from '../../paths.ts'
import { asStateOwner, TOPOLOGY_FILE } from './this-machine.ts'

/** Undefined until `init` or `join` has stored one. */
export const storedTopology = (): Topology | undefined =>
  existsSync(TOPOLOGY_FILE) ? parseTopology(String(readFileUpToSync(TOPOLOGY_FILE)), TOPOLOGY_FILE) : undefined

/** Above the folders of the processes, and of the node pools. */
export function foldersOf(topology: Topology | undefined): Readonly<Record<'tls' | 'secrets', string>> {
  if (topology?.tls === undefined) return { tls: resolve(STATE, 'tls'), secrets: resolve(STATE, 'postgres') }
  return { tls: dirname(topology.tls.replace(/(?<=\{process\}).*/s, '')), secrets: secretsOf(topology) }
}

/** @throws MeridianError CONFIG_INVALID unless the user of the processes can write the folder, or create it */
export async function checkWritable(folder: string): Promise<void> {
  let present = folder
  while (!existsSync(present)) present = dirname(present)
  // access(2) would ask for root under sudo.
  await asStateOwner(async () => rmdir(await mkdtemp(join(present, '.trial-')))).catch((cause: unknown) => {
    const text = `this cluster keeps files in ${folder}, which cannot be written (${String(codeOf(cause))}). Create it, and give it to the user that owns ${STATE}`
    throw new MeridianError('CONFIG_INVALID', text, { cause })
  })
}
