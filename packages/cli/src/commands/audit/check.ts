import { AuditVerifier, getOrInsert } from '@meridian/topology'
import type { AuditFinding, AuditReport } from '@meridian/topology'
import { readLogs, unreadParts } from './logs.ts'
import type { LogRead, LogsRead } from './logs.ts'
import type { Connection } from '../../connection/connection.ts'
import type { CommandContext } from '../../program/program.ts'

/** What `audit verify` found, and what it could not check. */
export interface AuditResult extends Omit<AuditReport, 'absent'> {
  /** Set for an export without its list of logs: nothing says how long they were. */
  readonly unlisted?: true
  readonly silent: readonly string[]
  /** Logs that checkpoints name, of servers that have left the cluster. */
  readonly former: readonly Pick<AuditFinding, 'server' | 'store'>[]
}

export interface KeptLogs extends LogsRead {
  readonly logs: readonly (LogRead & { readonly lines: readonly string[] })[]
}

/** One PEM text; undefined if there is no root. */
export function joinedRoots(pems: readonly (Uint8Array | undefined)[]): Uint8Array | undefined {
  const texts = pems.flatMap((pem) => (pem === undefined ? [] : `${Buffer.from(pem).toString().trimEnd()}\n`))
  return texts.length === 0 ? undefined : Buffer.from(texts.join(''))
}

/**
 * Reads and checks the logs of all servers.
 *
 * @param keepsLines false: the logs that are returned have no lines, which saves their memory
 */
export async function checkCluster(
  context: CommandContext,
  connection: Connection,
  roots: Uint8Array | undefined,
  keepsLines: boolean,
): Promise<KeptLogs & { readonly verdict: AuditResult }> {
  const check = async () => {
    const verifier = new AuditVerifier(roots)
    const kept = new Map<string, string[]>()
    const read = await readLogs(context, connection, 0, (server, store, line) => {
      verifier.copy(server, store).add(line)
      if (keepsLines) getOrInsert(kept, `${server} ${store}`, () => []).push(line)
    })
    const logs = read.logs.map((log) => ({ ...log, lines: kept.get(`${log.server} ${log.store}`) ?? [] }))
    return { logs, silent: read.silent, verdict: verdictOf(verifier, read) }
  }
  const first = await check()
  // A server may have written a checkpoint after its log was read, and before that of another was. Its log then looks cut.
  return first.verdict.findings.length === 0 ? first : check()
}

/**
 * @param verifier has got all lines
 * @param read undefined if it is not known which servers the cluster had
 */
export function verdictOf(verifier: AuditVerifier, read: LogsRead | undefined): AuditResult {
  const { logs = [], silent = [] } = read ?? {}
  for (const { server, store, written, unread } of logs) {
    const copy = verifier.copy(server, store)
    copy.written = written
    copy.isPartial ||= unread.length > 0
  }
  const { absent, unchecked, ...report } = verifier.report()
  const hasAll = read !== undefined && silent.length === 0
  return {
    ...report,
    unchecked: [...unreadParts(logs), ...unchecked, ...(hasAll ? [] : absent)],
    silent,
    former: hasAll ? absent.map(({ server, store }) => ({ server, store })) : [],
  }
}
