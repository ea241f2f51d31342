import type { Definition } from './catalog.ts'
import { numberOf } from './value-syntax.ts'

// The policy for parameter sets: server settings that Meridian applies with ALTER SYSTEM, in waves of regions. The agent,
// the process that manages a database, checks each value here first. A set must not break Meridian's logical replication
// ("streams"), nor give its author a way to run code on the server.

/** Replication, the agent's own statements, or the fence (the triggers that refuse writes in the wrong region) depend on these. */
const NEEDED = new Set([
  'allow_alter_system',
  'array_nulls',
  'client_encoding',
  'default_transaction_read_only',
  'exit_on_error',
  'fsync',
  'full_page_writes',
  'idle_replication_slot_timeout',
  'max_prepared_transactions',
  'quote_all_identifiers',
  'session_replication_role',
  'standard_conforming_strings',
  'synchronized_standby_slots',
  'synchronous_commit',
  'synchronous_standby_names',
  'transaction_timeout',
  'wal_level',
])
/** Limits that replication uses up, each with the value below which a set may not lower it. */
const CAPACITIES = new Map([
  ['max_active_replication_origins', 32],
  ['max_logical_replication_workers', 32],
  ['max_replication_slots', 32],
  ['max_sync_workers_per_subscription', 1],
  ['max_wal_senders', 32],
  ['max_worker_processes', 32],
])
const RUNS_CODE = /command$|librar(y|ies)|^jit_provider$/
const ACCESS = /^(ssl|unix_socket|krb_|gss_)|^(port|listen_addresses|log_file_mode)$/
/**
 * String parameters that ordinary sessions cannot set, and that name no program, file or address. This is an allowlist,
 * because extensions add parameters that do.
 */
const PLAIN_TEXTS = new Set([
  'cluster_name',
  'lc_messages',
  'log_connections',
  'log_destination',
  'log_line_prefix',
  'log_timezone',
  'syslog_ident',
])

/** Why a parameter set must not give the parameter this value, although PostgreSQL may take it. */
export function refusalOf(definition: Definition, text: string): string | undefined {
  const { type, context, setting } = definition
  const name = definition.name.toLowerCase()
  if (context === 'internal') return 'cannot be changed'
  if (NEEDED.has(name)) return 'Meridian depends on it, so no parameter set may change it'
  if (RUNS_CODE.test(name)) return 'runs a program or loads a library. Set it on the server itself'
  if (ACCESS.test(name)) return 'decides who can reach the server or its files. Set it on the server itself'
  if (type === 'string' && context !== 'user' && !PLAIN_TEXTS.has(name))
    return 'may name a file, a program or another server. Set it on the server itself'
  if (definition.isHidden) return 'is meant for debugging or for single sessions'
  if (definition.isFixed) return 'is fixed by the command line of the server, so ALTER SYSTEM has no effect'
  const least = Math.min(CAPACITIES.get(name) ?? -Infinity, Number(setting))
  if ((numberOf(definition, text) ?? Infinity) < least) return `must be at least ${least}: Meridian's streams need them`
  return undefined
}

/** A physical standby needs at least the primary's value of these parameters. */
const STANDBY_NEEDS = ['max_connections', 'max_locks_per_transaction', 'max_wal_senders', 'max_worker_processes']

/** Warnings that the operator should read before the parameter gets this value. */
export function warningsOf(definition: Definition, text: string): string[] {
  const { name, context, setting } = definition
  const number = numberOf(definition, text)
  const isSame = number === undefined ? text === setting : number === Number(setting)
  return [
    context === 'postmaster' && !isSame && 'takes effect at the next restart of PostgreSQL, so no wave tests it',
    STANDBY_NEEDS.includes(name) && Number(number) > Number(setting) && 'raise it on physical standbys first',
  ].filter((warning) => warning !== false)
}
