import { execFile } from 'node:child_process'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { MeridianClient, silentBus } from '@meridian/client'
import {
  certificateFindings,
  clockFinding,
  bindingDifferences,
  differenceText,
  folderPortUses,
  found,
  fsyncFinding,
  fsyncProbe,
  hostPort,
  kernelFindings,
  listenFindings,
  loadRegionFolder,
  nameFindings,
  reachFinding,
  readKernel,
  settingsIn,
  spaceFinding,
  splitHostPort,
  tlsProcesses,
} from '@meridian/deploy'
import type { ClockReading, EtcdPlace, Finding, ProcessConfig, RegionBinaries, RegionFolder } from '@meridian/deploy'
import { silentLogger } from '@meridian/loop'
import { ProbeServiceDefinition } from '@meridian/protocol'
import { checkRelease, isMeridianError, messageOf, RELEASE } from '@meridian/topology'
import { openTls } from '../../connection/open-tls.ts'
import { databaseFindings } from './check-databases.ts'

const FSYNC_SAMPLES = 40
const PROBES = 5
const ASKED_MS_MAX = 2000
/** Logs, and the data of nodes when they begin. */
const OTHER_BYTES = 2 * 1024 ** 3

const run = promisify(execFile)

export interface RegionCheckOptions {
  /** Folder with the rendered files of the region. */
  readonly folder: string
  /** Folder for its data. Created if it is missing. */
  readonly dataDir: string
  readonly binaries: RegionBinaries
  readonly signal: AbortSignal
}

/** Checks whether the region can run on this machine, or runs there as it should. */
export async function checkRegion({
  folder,
  dataDir,
  binaries,
  signal,
}: RegionCheckOptions): Promise<readonly Finding[]> {
  const rendered = await loadRegionFolder(folder)
  const uses = folderPortUses(rendered)
  const config = rendered.data?.config
  const ports = uses.map(({ port }) => port)
  const [here, disk, programs, kernel] = await Promise.all([
    listenFindings(uses),
    diskFindings(dataDir, rendered),
    programFinding(binaries),
    readKernel(),
  ])
  const processes = tlsProcesses(rendered)
  const certificates = await certificateFindings(processes, Date.now())
  // The first is about the files.
  const canAsk = certificates[0]?.verdict !== 'failure'
  return [
    programs,
    ...here,
    ...disk,
    ...kernelFindings(kernel, ports),
    ...certificates,
    // A witness knows only the other voters.
    ...(config === undefined || !canAsk ? [] : await worldFindings(config, rendered.globalVoter, processes[0]?.folder)),
    ...(config === undefined ? [] : await databaseFindings(config, signal)),
  ]
}

async function programFinding({ etcd, natsServer }: RegionBinaries): Promise<Finding> {
  try {
    const versions = await Promise.all([etcd, natsServer].map((program) => run(program, ['--version'])))
    const [etcdVersion = '', natsVersion = ''] = versions.map(({ stdout }) => /\d+\.\d+\.\d+/.exec(stdout)?.[0])
    return found('programs', 'ok', `Meridian ${RELEASE.version}, etcd ${etcdVersion}, nats-server ${natsVersion}`)
  } catch (error) {
    return found('programs', 'failure', messageOf(error), 'run: meridian doctor')
  }
}

async function diskFindings(dataDir: string, { globalVoter, members }: RegionFolder): Promise<Finding[]> {
  await mkdir(dataDir, { recursive: true, mode: 0o700 })
  const quotas = [globalVoter, ...members].map((place) => Number(place?.variables['ETCD_QUOTA_BACKEND_BYTES'] ?? 0))
  const file = join(dataDir, `check-${process.pid}`)
  const samplesMs: number[] = []
  try {
    for (let sample = 0; sample < FSYNC_SAMPLES; sample += 1)
      samplesMs.push(await fsyncProbe(file, () => performance.now()))
  } finally {
    await rm(file, { force: true })
  }
  return [
    fsyncFinding(samplesMs),
    await spaceFinding(
      dataDir,
      quotas.reduce((sum, bytes) => sum + bytes, OTHER_BYTES),
    ),
  ]
}

/** How this region reaches the others, and whether it agrees with them. */
async function worldFindings(
  config: ProcessConfig,
  ownVoter: EtcdPlace | undefined,
  certificate: string | undefined,
): Promise<Finding[]> {
  const here = new Set(config.servers.map(({ advertise }) => advertise))
  // Also the servers of this region on other machines.
  const others = config.regions
    .map(({ id, servers }) => ({ id, servers: servers.filter((server) => !here.has(server)) }))
    .filter(({ servers }) => servers.length > 0)
  const voters = config.global.endpoints
    .filter((url) => url !== ownVoter?.variables['ETCD_ADVERTISE_CLIENT_URLS'])
    .map((url) => new URL(url).host)
  const addresses = [...voters, ...others.flatMap((each) => each.servers)]
  const dialled = (address: string): string => {
    const { host, port } = splitHostPort(address)
    return hostPort(config.hosts[host] ?? host, port)
  }
  const names = await nameFindings(new Set(addresses.map((address) => splitHostPort(dialled(address)).host)))
  const reached = await Promise.all([
    reachFinding('global tier', voters.map(dialled)),
    ...others.map(({ id, servers }) => reachFinding(id, servers.map(dialled))),
  ])
  const servers = config.regions.flatMap((each) => each.servers)
  const tls = certificate === undefined ? undefined : await openTls(certificate, silentLogger)
  await using client = new MeridianClient({
    servers,
    bus: silentBus,
    dialling: { hosts: config.hosts, tls },
    name: null,
  })
  return [
    ...names,
    ...reached,
    clockFinding(await clocksOf(client, others), config.timing.maxClockOffsetMs),
    ...(await agreementFindings(client, config)),
  ]
}

async function clocksOf(
  { calls }: MeridianClient,
  others: readonly Pick<ProcessConfig['regions'][number], 'id' | 'servers'>[],
): Promise<ClockReading[]> {
  const readings = others.flatMap(({ id: region, servers }) =>
    servers.map(async (server): Promise<ClockReading[]> => {
      const channel = calls.pool.channel(server)
      const { probe } = ProbeServiceDefinition.methods
      const read: ClockReading[] = []
      for (let sample = 0; sample < PROBES; sample += 1) {
        const sentMs = performance.now()
        const answer = await channel.unary(
          ProbeServiceDefinition,
          probe,
          { source: '', sentUs: 0n },
          { timeoutMs: ASKED_MS_MAX },
        )
        const [nowMs, wallMs] = [performance.now(), performance.timeOrigin + performance.now()]
        const errorMs = (nowMs - sentMs) / 2
        read.push({ region, aheadMs: Number(answer.receivedUs) / 1000 - (wallMs - errorMs), errorMs })
      }
      return read.toSorted((a, b) => a.errorMs - b.errorMs).slice(0, 1)
    }),
  )
  const answers = await Promise.allSettled(readings)
  return answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []))
}

/** Whether this program and the files agree with the running cluster. */
async function agreementFindings({ operations }: MeridianClient, config: ProcessConfig): Promise<Finding[]> {
  const options = { timeoutMs: ASKED_MS_MAX }
  try {
    const [{ settings, earlier }, { clusterVersion }] = await Promise.all([
      operations.settings(options),
      operations.upgrade(options),
    ])
    const differences = bindingDifferences(settingsIn(config), { ...settings, earlier })
    const wrong = differences.filter(({ outdated }) => !outdated)
    return [
      found('version', ...versionVerdict(clusterVersion)),
      differences.length === 0
        ? found('settings', 'ok', 'those of the cluster')
        : found(
            'settings',
            wrong.length > 0 ? 'failure' : 'warning',
            differences.map((difference) => differenceText(difference, config.file)).join('; '),
            'correct the topology file, and run: meridian region render',
          ),
    ]
  } catch (error) {
    if (!isMeridianError(error)) throw error
    return [
      found(
        'settings',
        'warning',
        `no server reported the settings of the cluster: ${error.message}`,
        'check again later',
      ),
    ]
  }
}

function versionVerdict(clusterVersion: number): ['ok' | 'failure', string, string?] {
  try {
    checkRelease(RELEASE, clusterVersion)
    return ['ok', `${RELEASE.version} fits the cluster version ${clusterVersion}`]
  } catch (error) {
    return ['failure', messageOf(error), 'see docs/operating/upgrade.md']
  }
}
