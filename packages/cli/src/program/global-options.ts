import { join } from 'node:path'
import { REASON_CHARS_MAX } from '@meridian/protocol'
import { durationMs, isAddress, isMeridianError, MeridianError, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { Option } from 'commander'
import type { Command } from 'commander'
import { contextName, knownContext, knownServersPath, loginPath, readContexts } from '../connection/contexts-file.ts'

const TIMEOUT_MS_DEFAULT = 30_000

/** Options of every command; they may stand before or after its name. */
export interface GlobalOptions {
  /** Folder of a local cluster: where its `world.json` is looked for. */
  readonly data: string
  readonly region: RegionId | undefined
  /** Region servers to ask instead of those of the local cluster; empty: take them from `world.json`. */
  readonly servers: readonly string[]
  readonly nats: readonly string[]
  /** Folder with ca.crt, tls.crt and tls.key. Undefined: that of the local cluster, if it uses TLS. */
  readonly tls: string | undefined
  /** File with the login of the person; see `Login`. */
  readonly login: string
  /** For the audit log. May be empty. */
  readonly reason: string
  /** Timeout of one request. */
  readonly timeoutMs: number
  readonly json: boolean
  readonly color: boolean
  readonly quiet: boolean
  readonly debug: boolean
  /** The named context from which servers, folders and login come. */
  readonly context?: string
  /** File in which that context remembers the servers of all regions. Absent if the user named other servers. */
  readonly knownServers?: string
  /** Why the wanted context cannot be used. Only a command that needs a cluster or a login fails with it. */
  readonly refusal?: MeridianError
}

export type Environment = Readonly<Record<string, string | undefined>>

/** As commander returns them. */
export interface RawOptions {
  readonly context?: string
  readonly data?: string
  readonly region?: RegionId
  readonly server?: readonly string[]
  readonly nats?: readonly string[]
  readonly tls?: string
  readonly reason?: string
  readonly timeout?: number
  readonly json?: boolean
  readonly color?: boolean
  readonly quiet?: boolean
  readonly debug?: boolean
}

export function addGlobalOptions(program: Command): void {
  program
    .addOption(new Option('--context <name>', 'the cluster of this context (MERIDIAN_CONTEXT)').argParser(contextName))
    .addOption(new Option('--data <dir>', 'folder of a local cluster (MERIDIAN_DATA; else .meridian/world)'))
    .addOption(new Option('--region <id>', 'region to connect to; default: the first one').argParser(regionId))
    .addOption(new Option('--server <host:port>', 'connect to this region server (repeat)').argParser(server))
    .addOption(new Option('--nats <url>', 'follow the map through this NATS server (repeat)').argParser(nats))
    .addOption(new Option('--tls <dir>', 'folder of your certificate, for a cluster with mTLS (MERIDIAN_TLS)'))
    .addOption(new Option('--reason <text>', 'why you make this change, for the audit log').argParser(reasonText))
    .addOption(new Option('--timeout <duration>', 'timeout of a request, such as 30s or 250ms').argParser(durationMs))
    .addOption(new Option('--json', 'print JSON on stdout, errors included'))
    .addOption(new Option('--no-color', 'no colors (also NO_COLOR, or when not on a terminal)'))
    .addOption(new Option('--quiet', 'print only errors on stderr'))
    .addOption(new Option('--debug', 'print a log and stack traces on stderr'))
}

export function globalOptions(raw: RawOptions, env: Environment): GlobalOptions {
  return {
    data:
      raw.data ??
      env['MERIDIAN_DATA'] ??
      join(env['MERIDIAN_STATE'] ?? join(env['MERIDIAN_HOME'] ?? '.', '.meridian'), 'world'),
    region: raw.region,
    servers: raw.server ?? [],
    nats: raw.nats ?? [],
    tls: raw.tls ?? env['MERIDIAN_TLS'],
    login: env['MERIDIAN_LOGIN'] ?? join(configFolder(env), 'login.json'),
    reason: raw.reason ?? '',
    timeoutMs: raw.timeout ?? TIMEOUT_MS_DEFAULT,
    json: raw.json ?? false,
    color: (raw.color ?? true) && (env['NO_COLOR'] ?? '') === '' && env['TERM'] !== 'dumb',
    quiet: raw.quiet ?? false,
    debug: raw.debug ?? false,
  }
}

const configFolder = (env: Environment): string =>
  join(env['XDG_CONFIG_HOME'] ?? join(env['HOME'] ?? '.', '.config'), 'meridian')

export const contextsPath = (env: Environment): string =>
  env['MERIDIAN_CONTEXTS'] || join(configFolder(env), 'contexts.json')

/**
 * The options with the context that applies, if one does. The first of these names the cluster: --context; --server or --data;
 * MERIDIAN_CONTEXT; MERIDIAN_DATA; the current context.
 */
export function optionsInContext(raw: RawOptions, env: Environment): GlobalOptions {
  const options = globalOptions(raw, env)
  if (raw.context === undefined && (raw.server !== undefined || raw.data !== undefined)) return options
  const named = raw.context ?? (env['MERIDIAN_CONTEXT'] || undefined)
  if (named === undefined && env['MERIDIAN_DATA'] !== undefined) return options
  try {
    if (raw.data !== undefined)
      throw new MeridianError('INVALID_ARGUMENT', '--context and --data both name a cluster: leave one out')
    const path = contextsPath(env)
    const contexts = readContexts(path)
    const name = named ?? contexts.current
    if (name === null) return options
    const context = knownContext(contexts, name)
    return {
      ...options,
      context: name,
      data: context.data ?? options.data,
      servers: raw.server ?? context.servers,
      nats: raw.nats ?? context.nats,
      // MERIDIAN_TLS and MERIDIAN_LOGIN may be those of another cluster.
      tls: raw.tls ?? context.tls ?? undefined,
      login: loginPath(path, name),
      ...(raw.server === undefined && context.servers.length > 0 && { knownServers: knownServersPath(path, name) }),
    }
  } catch (error) {
    if (!isMeridianError(error)) throw error
    return { ...options, refusal: error }
  }
}

function server(text: string, before: readonly string[] = []): readonly string[] {
  if (isAddress(text)) return [...before, text]
  throw new MeridianError('INVALID_ARGUMENT', `${JSON.stringify(text)} is not a server address: write HOST:PORT`)
}

function nats(text: string, before: readonly string[] = []): readonly string[] {
  if (URL.canParse(text) && ['nats:', 'tls:'].includes(new URL(text).protocol)) return [...before, text]
  throw new MeridianError('INVALID_ARGUMENT', `${JSON.stringify(text)} is not a NATS URL: write nats://HOST:PORT`)
}

function reasonText(text: string): string {
  if (Array.from(text).length <= REASON_CHARS_MAX) return text
  throw new MeridianError('INVALID_ARGUMENT', `the reason is longer than ${REASON_CHARS_MAX} characters`)
}
