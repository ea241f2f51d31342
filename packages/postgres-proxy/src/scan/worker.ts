// The program of a worker thread that reads long SQL texts for the proxy's routing, so that they do not stall other
// sessions. It answers each `ScanRequest` with a `ScanResponse`, using the same functions that read short texts.
//
// `scan-pool.ts` starts the workers. A request has the text, and the session's settings that decide how it is read.

import { parentPort } from 'node:worker_threads'
import { Analyzer, MAY_NEED_HOME, parseCatalog } from '@meridian/postgres/statements'
import { isAboutTypes } from '../oids/type-query.ts'
import { settingChangesIn } from '../routing/facts/settings.ts'
import { namesAfter } from '../routing/facts/sql-prepared.ts'
import { endingOf, sqlEffects } from '../sql/effects.ts'
import { localUse } from '../sql/local-use.ts'
import { shapeOf } from '../sql/shape.ts'
import { MAKES_OBSTACLE } from '../sql/statement-watch.ts'
import { UNKNOWN } from '../sql/statements.ts'
import { decodeSql } from '../wire/decode-sql.ts'
import type { Scan, ScanRequest, ScanResponse } from './scan.ts'

let analyzer: Analyzer | undefined

function scan(request: ScanRequest): Scan {
  const { sql, catalogJson, hasStandardStrings } = request
  // The pool sends the catalog (the database's schema) only when this worker does not have it yet.
  if (catalogJson !== undefined) analyzer = new Analyzer(parseCatalog(catalogJson))
  const hasBackslashes = (): boolean => !hasStandardStrings
  return {
    // What the text does to the settings that name the tenant, directly or through stored functions.
    effects: sqlEffects(sql, request.keyNames, hasBackslashes, request.keyFunctions),
    // Its transaction control, such as BEGIN or SAVEPOINT, and whether it ends a transaction.
    shape: shapeOf(sql, hasBackslashes),
    ending: endingOf(sql),
    // Whether it uses something that each region's database has for itself, such as NOTIFY. `UNKNOWN` is a blank statement.
    localUse: localUse({ ...UNKNOWN, sql }, request.localTables),
    // Whether it queries the system catalog of types, whose OIDs differ between databases.
    isAboutTypes: isAboutTypes(sql),
    // Whether it may create session state that cannot move to another database, such as a temporary table.
    makesObstacle: MAKES_OBSTACLE.test(sql),
    // Whether a word suggests a lock, LISTEN or NOTIFY. Those may need the home, the database that owns the global tables.
    hasWordOfHome: MAY_NEED_HOME.test(sql),
    prepares: namesAfter('prepare', sql),
    executes: namesAfter('execute', sql),
    settingChanges: settingChangesIn(sql),
    // The tables and tenants that it uses. A text that exceeds `shapeCharsMax` without its literals is only searched for
    // keywords.
    analyzed: analyzer?.analyze(decodeSql(sql, request.encoding), hasStandardStrings, request.shapeCharsMax),
  }
}

parentPort?.on('message', (request: ScanRequest) => {
  const result = scan(request)
  // The parser's memory never shrinks, so the pool ends a worker that reports too much.
  const { heapTotal, external } = process.memoryUsage()
  parentPort?.postMessage({ scan: result, memoryBytes: heapTotal + external } satisfies ScanResponse, [])
})
