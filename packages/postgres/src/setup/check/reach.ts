import { isMeridianError, messageOf } from '@meridian/topology'
import type { DatabaseAddress } from '../../db/address.ts'
import { withDatabase } from '../../db/connection.ts'
import { findInstallation } from '../../stored/installation.ts'
import { refused, warning } from './finding.ts'
import type { Finding } from './finding.ts'
import { serverFindings, unusableServer } from './server-findings.ts'
import { streamFindings } from './stream-findings.ts'

const LIMITS = { connectTimeoutMs: 5_000, statementTimeoutMs: 10_000 }

export interface Reach {
  /** For each database: its login from this machine, its server, and the agent's role there. */
  readonly findings: readonly Finding[]
  /** Of the streams that it receives. Undefined: none was tried, because it or all others are refused. */
  readonly streams: readonly Finding[] | undefined
}

/** The part of `check` that reads no table of the application. The streams go from server to server, by these addresses. */
export async function checkReach(addresses: readonly DatabaseAddress[], signal: AbortSignal): Promise<Reach[]> {
  const looks = await Promise.all(addresses.map(async (address) => ({ address, findings: await lookAt(address) })))
  const usable = looks.filter(({ findings }) =>
    findings.every(({ severity, code }) => severity !== 'refused' && code !== 'login'),
  )
  const tried =
    usable.length < 2 ? [] : await streamFindings({ addresses: usable.map(({ address }) => address), signal })
  return looks.map((look) => ({ findings: look.findings, streams: tried[usable.indexOf(look)] }))
}

async function lookAt(address: DatabaseAddress): Promise<Finding[]> {
  try {
    return await withDatabase(
      address,
      async (db) => {
        const unusable = await unusableServer(db)
        if (unusable !== undefined) return [unusable]
        const installed = await findInstallation(db)
        const isFenced = installed?.complete === true && !installed.isOutdated
        return [
          ...(await serverFindings(db)),
          ...(isFenced ? [] : [warning('fence', 'the fence', 'of this release is not installed.')]),
        ]
      },
      LIMITS,
    )
  } catch (error) {
    // `adopt` makes the databases of further regions.
    const isMissing = isMeridianError(error, 'UNAVAILABLE') && /database ".*" does not exist/.test(error.message)
    return [(isMissing ? warning : refused)('login', 'this machine', messageOf(error))]
  }
}
