import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { access, copyFile, mkdtemp, rename, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { hostname } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import {
  etcdHealthy,
  fileRefusal,
  globalVoterName,
  loadRegionFolder,
  lockWorld,
  makeFolder,
  regionFolderName,
} from '@meridian/deploy'
import { issueForOwnEtcd } from '@meridian/deploy/certs'
import { raiseGenerations } from '@meridian/global'
import { formatTimestamp } from '@meridian/hlc'
import { pollUntil, silentLogger, systemClock, TLS_FILES, TlsIdentity } from '@meridian/loop'
import { checkKey, readManifest, readPart } from '@meridian/operations'
import type { BackupFiles, Manifest } from '@meridian/operations'
import { ReadTierResponse } from '@meridian/protocol'
import type { Store } from '@meridian/store'
import { etcdUsers, openEtcdStore } from '@meridian/store/etcd'
import { AUDIT_KEY, codeOf, decodeStamp, MeridianError, STAMP_KEY, TOPOLOGY_KEY } from '@meridian/topology'
import type { AuditRecord } from '@meridian/topology'
import { etcdBinary, etcdutlBinary } from '../region/binaries.ts'

/** Revisions of the recovered tier begin this far above those of the copy, so that watches see that they missed something. */
const REVISION_BUMP = 1_000_000_000
const READY_MS_MAX = 30_000
/** Where a voter of etcd keeps its data. */
const DATABASE = 'member/snap/db'

/**
 * Makes one file from which every voter of G can begin again.
 *
 * @param source data folder of a voter that is stopped, or a backup
 * @param files the same, as a backup
 * @param by who does it, for the audit log
 * @param to the new file
 * @throws MeridianError CONFIG_INVALID if the source cannot be used; TOOL_MISSING without etcd or etcdutl
 */
export async function recoverGlobal(
  source: string,
  files: BackupFiles,
  to: string,
  by: string,
  signal: AbortSignal,
): Promise<void> {
  const raise = async (store: Store): Promise<void> => {
    await raiseGenerations(store, signal)
    // It may be older than the files of the machines, which would follow it and forget the regions that came later.
    await store.txn({ guards: [], operations: [{ kind: 'delete', key: TOPOLOGY_KEY }] }, signal)
    await recordRecovery(store, source, by, signal)
  }
  await makeFolder(dirname(resolve(to)))
  const work = await mkdtemp(`${resolve(to)}.draft-`)
  try {
    const manifest = await readManifest(files.place, files.id)
    if (manifest !== undefined) {
      checkKey(manifest, files)
      await withEtcd(join(work, 'empty'), signal, () => Promise.resolve())
      const bump = Number(manifest.global.revision) + REVISION_BUMP
      await begin(join(work, 'empty', DATABASE), join(work, 'voter'), ALONE, bump)
      await withEtcd(join(work, 'voter'), signal, async (store) => {
        await fill(store, files, manifest, signal)
        await raise(store)
      })
    } else {
      const database = join(source, DATABASE)
      if (!existsSync(database))
        throw new MeridianError('CONFIG_INVALID', `${source} is neither the data folder of a voter nor a backup`)
      await begin(database, join(work, 'voter'), ALONE, REVISION_BUMP)
      await withEtcd(join(work, 'voter'), signal, raise)
    }
    await copyFile(join(work, 'voter', DATABASE), join(work, 'copy'))
    await rename(join(work, 'copy'), to)
  } finally {
    await rm(work, { recursive: true, force: true })
  }
}

/** Servers copy it when the global tier runs again: its revision is above all that they have copied. */
async function recordRecovery(store: Store, source: string, by: string, signal: AbortSignal): Promise<void> {
  const last = await store.get(STAMP_KEY, { signal })
  const wallMs = Math.max(Date.now(), last === undefined ? 0 : decodeStamp(last.value).wallMs + 1)
  const record: AuditRecord = {
    stamp: formatTimestamp({ wallMs, counter: 0, origin: 'recovery' }),
    server: hostname(),
    by,
    call: 'global recover',
    changes: [{ key: '/global', after: { source, generations: 'raised', transfers: 'forgotten' } }],
  }
  const put = { kind: 'put', key: AUDIT_KEY, value: Buffer.from(JSON.stringify(record)) } as const
  await store.txn({ guards: [], operations: [put] }, signal)
}

/**
 * Gives the voter of G in a region new data, from the file of `recoverGlobal`. The region must be stopped.
 *
 * @returns where the old data folder is now; undefined if there was none
 * @throws MeridianError WORLD_IN_USE while the region runs; CONFIG_INVALID; TOOL_MISSING
 */
export async function seedVoter(
  file: string,
  region: {
    readonly id: string
    /** The host of the region that has the voter, if the region has several. */
    readonly host: string | undefined
    readonly regionsDir: string
    readonly dataDir: string
  },
): Promise<string | undefined> {
  const { globalVoter } = await loadRegionFolder(join(region.regionsDir, regionFolderName(region.id, region.host)))
  if (globalVoter === undefined)
    throw new MeridianError('CONFIG_INVALID', `${region.id} has no voter of the global tier`)
  await access(file).catch((error: unknown) => {
    throw fileRefusal(file, 'read', error)
  })
  await using _lock = await lockWorld(region.dataDir)
  const folder = join(region.dataDir, globalVoterName(region.id))
  const aside = `${folder}.before-${new Date().toISOString().replaceAll(/[:.]/g, '-')}`
  const draft = `${folder}.draft`
  await rm(draft, { recursive: true, force: true })
  const variable = (name: string): string => globalVoter.variables[name] ?? ''
  await begin(
    file,
    draft,
    {
      name: variable('ETCD_NAME'),
      'initial-cluster': variable('ETCD_INITIAL_CLUSTER'),
      'initial-cluster-token': variable('ETCD_INITIAL_CLUSTER_TOKEN'),
      'initial-advertise-peer-urls': variable('ETCD_INITIAL_ADVERTISE_PEER_URLS'),
    },
    REVISION_BUMP,
  )
  const hadData = await rename(folder, aside).then(
    () => true,
    (error: unknown) => {
      if (codeOf(error) === 'ENOENT') return false
      throw error
    },
  )
  await rename(draft, folder)
  return hadData ? aside : undefined
}

const PEER = 'http://127.0.0.1:1'
const ALONE = { name: 'alone', 'initial-cluster': `alone=${PEER}`, 'initial-advertise-peer-urls': PEER }

/** Makes the data folder of one member of a new cluster from a database of etcd. */
async function begin(
  database: string,
  folder: string,
  member: Readonly<Record<string, string>>,
  revisionBump: number,
): Promise<void> {
  const args = ['snapshot', 'restore', database, '--skip-hash-check', '--data-dir', folder]
  for (const [name, value] of Object.entries(member)) args.push(`--${name}`, value)
  if (revisionBump > 0) args.push('--bump-revision', String(revisionBump), '--mark-compacted')
  const child = spawn(etcdutlBinary(), args, { stdio: ['ignore', 'ignore', 'pipe'] })
  let text = ''
  child.stderr.on('data', (chunk: Buffer) => (text += chunk.toString()))
  const [code] = await once(child, 'close').catch((error: unknown) => {
    throw new MeridianError('TOOL_MISSING', 'etcdutl cannot be run. It comes with etcd: put it on PATH.', {
      cause: error,
    })
  })
  if (code !== 0) throw new MeridianError('CONFIG_INVALID', `etcdutl cannot use ${database}: ${text.trim()}`)
}

/** Runs one etcd on a data folder, for this process only, for as long as `work` takes. */
async function withEtcd(folder: string, signal: AbortSignal, work: (store: Store) => Promise<void>): Promise<void> {
  // The data may have users, and etcd knows them by their certificates.
  const certificate = `${folder}.tls`
  await issueForOwnEtcd(certificate, Date.now())
  using tls = await TlsIdentity.open(certificate, silentLogger)
  const [client, peer] = [`https://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`]
  const flags = {
    name: ALONE.name,
    'data-dir': folder,
    'listen-client-urls': client,
    'advertise-client-urls': client,
    'listen-peer-urls': peer,
    'initial-advertise-peer-urls': PEER,
    'initial-cluster': ALONE['initial-cluster'],
    'trusted-ca-file': join(certificate, TLS_FILES.ca),
    'cert-file': join(certificate, TLS_FILES.cert),
    'key-file': join(certificate, TLS_FILES.key),
    'client-cert-auth': 'true',
    'log-level': 'error',
  }
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
  const child = spawn(etcdBinary(), args, { stdio: ['ignore', 'ignore', 'pipe'] })
  let text = ''
  child.stderr.on('data', (chunk: Buffer) => (text += chunk.toString()))
  const ended = once(child, 'close').catch((error: unknown) => {
    text = String(error)
  })
  try {
    const isHealthy = await pollUntil(
      () => etcdHealthy(client, certificate),
      (healthy) => healthy || child.exitCode !== null || child.pid === undefined,
      { clock: systemClock, signal, everyMs: 100, limitMs: READY_MS_MAX },
    )
    if (!isHealthy) throw new MeridianError('UNAVAILABLE', `etcd does not start with ${folder}: ${text.trim()}`)
    const options = { endpoints: [client], clock: systemClock, log: silentLogger, tls }
    // Perhaps only confined regions are left. Any other one sets the rights again.
    await using users = etcdUsers(options)
    await users.stopEnforcing(signal)
    await using store = await openEtcdStore(options)
    await work(store)
  } finally {
    child.kill('SIGTERM')
    await ended
  }
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const address = server.address()
  server.close()
  if (address === null || typeof address === 'string') throw new Error('assertion: a port has a number')
  return address.port
}

async function fill(store: Store, files: BackupFiles, { global }: Manifest, signal: AbortSignal): Promise<void> {
  for await (const { records } of readPart(files, global.records, ReadTierResponse)) {
    for (const { key, value } of records) {
      // The elections of processes that are gone. Without their leases, nobody would ever end them.
      if (value === undefined || key.startsWith('/elect/')) continue
      await store.txn({ guards: [], operations: [{ kind: 'put', key, value }] }, signal)
    }
  }
}
