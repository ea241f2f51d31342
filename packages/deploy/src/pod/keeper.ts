import { join } from 'node:path'
import { messageOf } from '@meridian/topology'
import { authoritiesIn, isAuthorityDue } from '../certs/authorities.ts'
import { invalid } from '../certs/credential-files.ts'
import { lifeMsOf } from '../certs/keeper/entitlements.ts'
import { leaveNote } from '../certs/keeper/keeper-note.ts'
import { renewDue, textOf } from '../certs/keeper/renewal.ts'
import { certsOf } from '../certs/keeper/roster.ts'
import { storeTopology, TOPOLOGY_FILE } from '../stored-topology.ts'
import { parseTopology, readConfig } from '../topology-file.ts'
import type { Topology } from '../topology.ts'
import { replaceFile } from '../write-file.ts'
import { POD, startFile } from './paths.ts'
import type { Start } from './paths.ts'
import { planPod, withAliases } from './plan.ts'
import type { PodPlan } from './plan.ts'

const ROUND_MS_MAX = 10_000
/** Without a round for this long, `status` says that the keeper is silent. */
const SILENT_MS = 300_000

export interface PodId {
  readonly region: string
  readonly pod: string
  /** Further names for its certificates. */
  readonly aliases: readonly string[]
}

interface Rendered {
  readonly text: string
  readonly topology: Topology
  readonly plan: PodPlan
}

/** Keeps the files of one pod: the configuration follows the ConfigMap, and the certificates renew. */
export class PodKeeper {
  readonly #id: PodId
  #rendered: Rendered

  private constructor(id: PodId, rendered: Rendered) {
    this.#id = id
    this.#rendered = rendered
  }

  /** @throws MeridianError if the processes cannot start */
  static async open(id: PodId): Promise<PodKeeper> {
    // After a restart of this container, the ConfigMap may be that of a newer release.
    const rendered = await renderPod(id, POD.topology).catch((error: unknown) =>
      renderPod(id, join(POD.rendered, TOPOLOGY_FILE)).catch(() => Promise.reject(error)),
    )
    const keeper = new PodKeeper(id, rendered)
    const { isUsable, failures } = await keeper.#renew()
    if (!isUsable) throw invalid(`the Secret with the CAs cannot sign for this pod: ${textOf(failures)}`)
    return keeper
  }

  get plan(): PodPlan {
    return this.#rendered.plan
  }

  get roundMs(): number {
    return Math.min(ROUND_MS_MAX, lifeMsOf(this.#rendered.topology) / 20)
  }

  /** @returns what is wrong. A server shows it in `status` too */
  async round(): Promise<string[]> {
    const problems: string[] = []
    try {
      this.#rendered = await renderPod(this.#id, POD.topology, this.#rendered)
    } catch (error) {
      problems.push(`the new topology is not followed: ${messageOf(error)}`)
    }
    const { failures, serverFolders } = await this.#renew()
    if (failures.length > 0) problems.push(textOf(failures))
    const dir = certsOf(POD.state)
    for (const name of authoritiesIn(dir)) {
      if (await isAuthorityDue(dir, name, Date.now()))
        problems.push(`the CA ${name} is due: run "meridian certs init", and store its Secret again`)
    }
    for (const folder of serverFolders) await leaveNote(folder, { untilMs: Date.now() + SILENT_MS, problems })
    return problems
  }

  #renew(): ReturnType<typeof renewDue> {
    const { topology, plan } = this.#rendered
    return renewDue({ state: POD.state, dir: certsOf(POD.state), name: plan.folder, topology, signal: undefined })
  }
}

async function renderPod({ region, pod, aliases }: PodId, file: string, last?: Rendered): Promise<Rendered> {
  const text = await readConfig(file)
  if (text === last?.text) return last
  const topology = withAliases(parseTopology(text, file), pod, aliases)
  const plan = planPod(topology, region, pod)
  await storeTopology(POD.rendered, text)
  for (const { role, command, args, env } of plan.processes)
    await replaceFile(startFile(role), JSON.stringify({ command, args, env } satisfies Start))
  return { text, topology, plan }
}
