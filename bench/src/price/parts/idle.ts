// The part `idle` of `meridian bench price`: the CPU time, gRPC traffic and SQL statements of three regions without load. The
// statements that count are those of the agents, the processes that each manage one database.
import { scaled, tally, total } from '../amounts.ts'
import type { Measured } from '../price-lines.ts'
import type { Cluster } from '../rig/cluster.ts'
import { cpuDuring } from '../rig/process-cpu.ts'
import { grpcTraffic } from '../rig/request-log.ts'
import { openSession } from '../rig/sessions.ts'
import { loggedStatements } from '../rig/statement-log.ts'
import { rest } from '../trial.ts'
import type { Trial } from '../trial.ts'

/** Proxies log in with the agents' role too. Their `application_name` tells them apart. */
const PROXY_APPLICATIONS = /^meridian (proxy|logins)/

/** Measures a cluster whose application has one open session, and sends nothing. */
export async function measureIdle(trial: Trial, cluster: Cluster): Promise<Measured> {
  const { idleSeconds, progress } = trial
  using app = await openSession(cluster.app)
  await app.query('select balance from accounts where tenant_id = 1 and id = 1')
  progress('letting the cluster settle')
  // Otherwise autovacuum would clean up after the installation during the measurement.
  for (const { admin } of cluster.regions) await admin.query('vacuum analyze')
  await rest(trial, idleSeconds / 3)
  progress(`counting CPU time and requests for ${idleSeconds} s`)
  const used = await cpuDuring(cluster.roots, () => rest(trial, idleSeconds))
  const { requests, messages } = await grpcTraffic(trial, [used], 60_000 / (used.toMs - used.fromMs))

  // Logging costs CPU time, so it gets a period of its own.
  const logSeconds = Math.ceil(idleSeconds / 2)
  progress(`counting statements for ${logSeconds} s`)
  const all = await loggedStatements(trial, cluster, () => rest(trial, logSeconds))
  const perMinute = (names: readonly string[]) => tally(names, 60 / logSeconds)
  const ofAgents = all.filter(({ user, application }) => user === 'meridian' && !PROXY_APPLICATIONS.test(application))
  const [busiest] = Object.keys(perMinute(ofAgents.map(({ region }) => region)))
  if (busiest === undefined) throw new Error('the logs of PostgreSQL have no statement of an agent')
  const statements = perMinute(ofAgents.flatMap(({ region, text }) => (region === busiest ? text : [])))
  return {
    figures: {
      cpuPercent: 100 * total(used.cores),
      requests: total(requests),
      messages: total(messages),
      statements: total(statements),
    },
    breakdowns: {
      'CPU, % of a core': scaled(used.cores, 100),
      'gRPC requests in a minute': requests,
      'messages on open streams in a minute': messages,
      'statements in a minute, by sender': perMinute(
        all.map(({ region, application }) => `${application} in ${region}`),
      ),
      'statements of agents in a minute, in the busiest database': statements,
    },
  }
}
