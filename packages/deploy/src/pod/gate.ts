/** What the Helm chart checks before it changes a region. Disruption budgets cannot see the other regions. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { pollUntil, systemClock } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { z } from 'zod'
import { authorityFor } from '../certs/authorities.ts'
import { invalid } from '../certs/credential-files.ts'
import { newCertificate } from '../certs/issuer.ts'
import { lifeFrom, operatorOf } from '../certs/keeper/entitlements.ts'
import { certsOf } from '../certs/keeper/roster.ts'
import { storeCertificate } from '../certs/keeper/signing.ts'
import { wantedCertificates } from '../certs/wanted.ts'
import type { Subject } from '../certs/wanted.ts'
import { refuseUnmounted } from '../formats/deployment.ts'
import { BINARIES } from '../formats/machine-plan.ts'
import { voterMachine } from '../machines.ts'
import { serverAddresses } from '../planned-members.ts'
import { answerAt } from '../probes.ts'
import { voterUrl } from '../render/etcd-env.ts'
import { changeComplaints } from '../topology-change.ts'
import { regionOf } from '../topology-checks.ts'
import type { Topology, TopologyRegion } from '../topology.ts'
import { POD } from './paths.ts'
import { imageOfPod } from './probes.ts'

/** The region that was upgraded before has new addresses, and DNS caches commonly keep the old ones for 30 s. */
const PATIENCE_MS = 60_000
const ASK_MS_MAX = 5000
const CERTIFICATE_MS = 600_000

/**
 * Why the chart must not give a region this topology, one sentence each.
 *
 * @param installed undefined at an install
 * @param isRepair whether the cluster may be unwell
 * @param changedImage the wanted image, unless it is the installed one
 * @throws MeridianError CONFIG_INVALID
 */
export async function objections(
  id: string,
  wanted: Topology,
  installed: Topology | undefined,
  isRepair: boolean,
  changedImage: string | undefined,
): Promise<readonly string[]> {
  refuseUnmounted({ ...wanted, regions: [regionOf(wanted, id)] }, 'kustomize')
  const subjects = wantedCertificates(wanted).filter(({ region }) => region === id)
  for (const subject of subjects) await signerOf(subject)
  if (installed === undefined) return []
  const complaints = changeComplaints(installed, wanted)
  if (complaints.length > 0 || isRepair) return complaints

  const region = regionOf(installed, id)
  const required = await requiredHealth(region, changedImage, imageOfPod)
  if (required === 'nothing') return []
  const voter = required === 'voters' ? subjects.find(({ role }) => role === 'etcd-global') : undefined
  const tls = await issue(wanted.name, voter ?? operatorOf(wanted.name, id))
  const staying = installed.regions.filter((each) => wanted.regions.some((other) => other.id === each.id))
  const ask = (): Promise<readonly string[]> =>
    voter ? silentVoters({ ...installed, regions: staying }, region, tls) : forbids(installed, region, tls)
  const patience = { clock: systemClock, everyMs: 3000, limitMs: PATIENCE_MS, signal: new AbortController().signal }
  const found = await pollUntil(ask, (seen) => seen.length === 0, patience)
  return found.length === 0 ? [] : [...found, 'Try again later. If this upgrade is the repair, add: --set repair=true']
}

/**
 * What must be healthy before a region changes. A rollback must not wait for the pods that it repairs, but it restarts the
 * region's voter, so it needs the other voters. A rolling update stops at a pod that does not become ready, so a change is a
 * rollback if some pod still runs the wanted image.
 */
export async function requiredHealth(
  { witness, voter, hosts }: TopologyRegion,
  changedImage: string | undefined,
  imageOf: typeof imageOfPod,
): Promise<'cluster' | 'voters' | 'nothing'> {
  // A witness has no CA for clients, so it can ask only the other voters.
  if (witness) return 'voters'
  if (changedImage === undefined) return 'cluster'
  const running = await Promise.all(hosts.map(({ inside, address }) => imageOf(inside ?? address)))
  if (!running.includes(changedImage)) return 'cluster'
  return voter ? 'voters' : 'nothing'
}

const signerOf = (subject: Subject): ReturnType<typeof authorityFor> =>
  authorityFor(certsOf(POD.state), subject, Date.now()).catch((error: unknown) => {
    throw invalid(`store root.crt and the CAs of ${subject.region} in the Secret of "caSecret": ${messageOf(error)}`)
  })

async function issue(world: string, subject: Subject): Promise<string> {
  const folder = join(POD.rendered, 'tls')
  const made = await newCertificate(await signerOf(subject), world, subject, lifeFrom(Date.now(), CERTIFICATE_MS))
  await storeCertificate(certsOf(POD.state), folder, made)
  return folder
}

async function silentVoters(topology: Topology, own: TopologyRegion, tls: string): Promise<string[]> {
  const others = topology.regions.filter(({ id, voter }) => voter && id !== own.id)
  const asked = others.map(async (other) => {
    const answer = await answerAt(`${voterUrl(topology, other, voterMachine(own))}/health`, tls, ASK_MS_MAX)
    return answer?.status === 200 ? [] : [`etcd member ${other.id} does not answer`]
  })
  return (await Promise.all(asked)).flat()
}

const verdict = z.union([
  z.object({ forbids: z.array(z.string()) }).transform((plan) => plan.forbids),
  z.object({ error: z.object({ message: z.string() }) }).transform(({ error }) => [error.message]),
])

/** The gates of `meridian upgrade run`. */
function forbids(topology: Topology, region: TopologyRegion, tls: string): Promise<readonly string[]> {
  const servers = serverAddresses(topology, region).flatMap((address) => ['--server', address])
  const args = [BINARIES.main, 'upgrade', 'run', region.id, '--dry-run', '--json', '--tls', tls, ...servers]
  return new Promise((resolve) => {
    execFile(BINARIES.node, args, (error, out) => {
      try {
        resolve(verdict.parse(JSON.parse(out)))
      } catch (unread) {
        resolve([`the health of the cluster is not known: ${messageOf(error ?? unread)}`])
      }
    })
  })
}
