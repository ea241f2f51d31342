import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, open, readdir, rm, stat, statfs, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { request as secureRequest } from 'node:https'
import { cpus, release, tmpdir, totalmem, uptime } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import {
  certificateFolders,
  dialHost,
  healthAddresses,
  hostPort,
  loadRegionFolder,
  logFolder,
  PRIVATE_FILE,
  replaceFile,
  serversOfRegion,
  splitHostPort,
} from '@meridian/deploy'
import type { RegionFolder } from '@meridian/deploy'
import { readFileUpTo, readPems } from '@meridian/loop'
import { codeOf, isMeridianError, MeridianError, messageOf, RELEASE } from '@meridian/topology'

/** The end of each log that is taken, bytes. */
const LOG_BYTES = 2 * 2 ** 20
const JOURNAL_LINES = 20_000
/** Longest wait for one answer, ms. The region may be broken, and the rest is wanted all the same. */
const ANSWER_MS_MAX = 30_000
const OUTPUT_BYTES_MAX = 256 * 2 ** 20

/** What the region says about itself, by the name of the file. */
const QUESTIONS: Readonly<Record<string, readonly string[]>> = {
  'status.json': ['status'],
  'regions.json': ['region', 'list'],
  'operations.json': ['ops', 'list'],
  'settings.json': ['config', 'show'],
  'versions.json': ['upgrade', 'status'],
  'round-trips.json': ['rtt'],
  'tax.json': ['tax'],
}

const run = promisify(execFile)

export interface SupportBundleOptions {
  /** The program that answers the questions. */
  readonly main: string
  /** Rendered folder of the region, or of one of its hosts. */
  readonly folder: string
  /** Data folder of its processes on this machine. */
  readonly dataDir: string
  /** Folder of the world of `meridian up`, if the region is part of one. */
  readonly world: string | undefined
  /** Certificate of the person. That of a process may not ask for the state. */
  readonly tls: string | undefined
  /** The archive, `*.tar.gz`. */
  readonly out: string
  readonly signal: AbortSignal
}

export interface BundledFile {
  readonly file: string
  readonly bytes: number
  /** False: it has only the reason. */
  readonly isAnswer: boolean
}

/**
 * Writes an archive with everything that somebody needs to understand what happens on this machine. What gives no answer
 * is there as a file with the reason.
 *
 * @throws MeridianError REGION_UNKNOWN, CONFIG_INVALID; INVALID_ARGUMENT without a data folder; TOOL_MISSING without `tar`
 */
export async function writeSupportBundle(options: SupportBundleOptions): Promise<readonly BundledFile[]> {
  const { out, dataDir, signal } = options
  const { region, fault } = await regionIn(options.folder)
  if (!existsSync(dataDir)) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${dataDir} does not exist: name the data folder of the region with --data`,
    )
  }
  const scratch = await mkdtemp(join(tmpdir(), 'meridian-support-'))
  try {
    const name = basename(out).replace(/\.(tar\.gz|tgz)$/, '')
    const root = join(scratch, name)
    const failed = new Set<string>()
    const put = async (file: string, content: () => Promise<string | Buffer>): Promise<void> => {
      const path = join(root, file)
      await mkdir(dirname(path), { recursive: true })
      const noAnswer = (error: unknown): string => {
        failed.add(file)
        return `no answer: ${reasonOf(error)}\n`
      }
      await writeFile(path, await content().catch(noAnswer))
    }
    const servers = region.data === undefined ? [] : serversOfRegion(region.data.config)
    const { world, tls = world === undefined ? certificateFolders(region)[0] : undefined } = options
    const place = [
      ...(world === undefined ? servers.flatMap((server) => ['--server', server]) : ['--data', world]),
      ...(tls === undefined ? [] : ['--tls', tls]),
    ]
    // Without its configuration, the servers of the region are not known.
    const questions = fault !== undefined && world === undefined ? {} : QUESTIONS
    await Promise.all([
      ...(fault === undefined ? [] : [put('configuration.txt', () => Promise.reject(new Error(fault)))]),
      put('machine.json', () => machine(dataDir)),
      ...(await readdir(region.path)).map((file) =>
        put(join('configuration', file), async () =>
          withoutSecrets(String(await readFileUpTo(join(region.path, file)))),
        ),
      ),
      ...(await logsOf(dataDir)).map((path) => put(join('logs', basename(path)), () => endOf(path))),
      put('logs/journal.txt', () => output('journalctl', journalArgs, signal)),
      ...pagesOf(region).map((page) => put(page.file, () => read(page, signal))),
      ...Object.entries(questions).map(([file, question]) =>
        put(file, () =>
          output(process.execPath, [options.main, ...place, '--timeout', '5s', '--json', ...question], signal),
        ),
      ),
    ])
    signal.throwIfAborted()
    // tar keeps the mode of a file that exists. The logs and answers name tenants.
    await replaceFile(out, '', PRIVATE_FILE)
    await run('tar', ['-czf', out, '-C', scratch, name], { signal }).catch((error: unknown) => {
      if (codeOf(error) !== 'ENOENT') throw error
      throw new MeridianError('TOOL_MISSING', 'there is no tar on this machine', { cause: error })
    })
    return (await filesBelow(root)).map((each) => ({ ...each, isAnswer: !failed.has(each.file) }))
  } finally {
    await rm(scratch, { recursive: true, force: true })
  }
}

/** A damaged file of the configuration is a reason to want the bundle, so the other files and the logs are still collected. */
async function regionIn(path: string): Promise<{ readonly region: RegionFolder; readonly fault?: string }> {
  try {
    return { region: await loadRegionFolder(path) }
  } catch (error) {
    if (!isMeridianError(error, 'CONFIG_INVALID')) throw error
    // The folder of a region with several hosts has none of these files: the user has to name a host.
    if (!(await readdir(path)).some((file) => /\.(yaml|env|conf)$/.test(file))) throw error
    return {
      region: { path, globalVoter: undefined, members: [], data: undefined },
      fault: withoutSecrets(error.message),
    }
  }
}

/** An abort tells the reason only as the cause. */
const reasonOf = (error: unknown): string =>
  messageOf(error instanceof Error && error.cause !== undefined ? error.cause : error)

const journalArgs = ['--unit', 'meridian-*', '--lines', String(JOURNAL_LINES), '--no-pager', '--output', 'short-iso']

/** Replaces values whose names say that they are secret, and passwords in URLs. */
export function withoutSecrets(text: string): string {
  return text
    .replace(/^(.*(?:password|passwd|secret|credential|private|token|api_?key)\w*"?\s*[:=]\s*).+$/gim, '$1(removed)')
    .replace(/:\/\/[^/@\s]+@/g, '://(removed)@')
}

async function machine(dataDir: string): Promise<string> {
  const { blocks, bavail, bsize } = await statfs(dataDir)
  const facts = {
    at: new Date().toISOString(),
    meridian: RELEASE.version,
    node: process.version,
    kernel: release(),
    cpus: cpus().length,
    memoryBytes: totalmem(),
    upSeconds: Math.round(uptime()),
    disk: { folder: dataDir, bytes: blocks * bsize, freeBytes: bavail * bsize },
  }
  return `${JSON.stringify(facts, null, 2)}\n`
}

async function logsOf(dataDir: string): Promise<string[]> {
  const folder = logFolder(dataDir)
  return (await readdir(folder).catch(() => [])).map((file) => join(folder, file))
}

async function endOf(path: string): Promise<Buffer> {
  await using file = await open(path)
  const { size } = await file.stat()
  const buffer = Buffer.alloc(Math.min(size, LOG_BYTES))
  const { bytesRead } = await file.read(buffer, 0, buffer.length, size - buffer.length)
  return buffer.subarray(0, bytesRead)
}

interface Page {
  /** Where it is put in the archive. */
  readonly file: string
  /** `ip:port` that the process listens on. */
  readonly listen: string
  readonly path: string
  /** Folder with a certificate that the process accepts, if it uses TLS. */
  readonly certificate: string | undefined
}

/** Metrics and readiness of all processes on this machine. */
function pagesOf(region: RegionFolder): readonly Page[] {
  const { globalVoter, members } = region
  const [certificate] = certificateFolders(region)
  const etcd = [...(globalVoter === undefined ? [] : [globalVoter]), ...members].map(
    ({ variables, clientUrl, tls }) => ({
      file: `metrics/etcd-${variables['ETCD_NAME']}.txt`,
      listen: new URL(clientUrl).host,
      path: 'metrics',
      certificate: tls,
    }),
  )
  const ours = [...healthAddresses(region)].flatMap(([id, listen]) =>
    ['metrics', 'readyz'].map((path) => ({ file: `${path}/${id}.txt`, listen, path, certificate })),
  )
  return [...etcd, ...ours]
}

async function read({ listen, path, certificate }: Page, signal: AbortSignal): Promise<string> {
  const { host, port } = splitHostPort(listen)
  const place = `${hostPort(dialHost(host), port)}/${path}`
  const options = { agent: false, signal: AbortSignal.any([signal, AbortSignal.timeout(ANSWER_MS_MAX)]) }
  const call =
    certificate === undefined
      ? request(`http://${place}`, options)
      : secureRequest(`https://${place}`, { ...options, ...(await readPems(certificate)) })
  const [response]: IncomingMessage[] = await once(call.end(), 'response')
  return response === undefined ? '' : text(response)
}

/** What the program wrote to stdout. A command that found something wrong exits with 6, and its output counts too. */
async function output(command: string, args: readonly string[], signal: AbortSignal): Promise<string> {
  try {
    const limits = { signal, timeout: ANSWER_MS_MAX, maxBuffer: OUTPUT_BYTES_MAX }
    return (await run(command, args, limits)).stdout
  } catch (error) {
    const told = error instanceof Error && 'stdout' in error ? String(error.stdout) : ''
    if (told === '') throw error
    if (error instanceof Error && 'code' in error && error.code === 6) return told
    throw new MeridianError('UNAVAILABLE', told)
  }
}

async function filesBelow(root: string): Promise<Omit<BundledFile, 'isAnswer'>[]> {
  const entries = await readdir(root, { recursive: true, withFileTypes: true })
  const files = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name))
  const sized = files.map(async (path) => ({ file: path.slice(root.length + 1), bytes: (await stat(path)).size }))
  return (await Promise.all(sized)).toSorted((a, b) => (a.file < b.file ? -1 : 1))
}
