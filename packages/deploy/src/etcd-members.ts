import { parseEnvFile } from './env-file.ts'
import { GLOBAL_ENV_FILE, render } from './render.ts'
import type { Topology } from './topology.ts'

/** An etcd member as the rendered files describe it. */
export interface RenderedMember {
  readonly tier: 'global' | 'regional'
  readonly name: string
  /** Where the other members of its cluster reach it. */
  readonly peerUrl: string
}

/** @param folder below `regions/`: that of a region, or of one of its hosts */
export const etcdMembersIn = (topology: Topology, folder: string): readonly RenderedMember[] =>
  membersInFiles(render(topology), folder)

export function membersInFiles(files: ReadonlyMap<string, string>, folder: string): readonly RenderedMember[] {
  return [...files].flatMap(([path, text]) => {
    if (!path.startsWith(`${folder}/`) || !/\/etcd-[^/]+\.env$/.test(path)) return []
    const { ETCD_NAME: name = '', ETCD_INITIAL_ADVERTISE_PEER_URLS: peerUrl = '' } = parseEnvFile(text).variables
    return [{ tier: path.endsWith(`/${GLOBAL_ENV_FILE}`) ? 'global' : 'regional', name, peerUrl } as const]
  })
}
