// The program of a worker thread that reads long SQL texts for the proxy's routing, so that they do not stall other
// sessions. It answers each `ScanRequest` with a `ScanResponse`, using the same functions that read short texts.
//
// `scan-pool.ts` starts the workers, and `scan.ts` explains the fields of both messages.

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
    effects: sqlEffects(sql, request.keyNames, hasBackslashes, request.keyFunctions),
    shape: shapeOf(sql, hasBackslashes),
    ending: endingOf(sql),
    localUse: localUse({ ...UNKNOWN, sql }, request.localTables),
    isAboutTypes: isAboutTypes(sql),
    makesObstacle: MAKES_OBSTACLE.test(sql),
    hasWordOfHome: MAY_NEED_HOME.test(sql),
    prepares: namesAfter('prepare', sql),
    executes: namesAfter('execute', sql),
    settingChanges: settingChangesIn(sql),
    analyzed: analyzer?.analyze(decodeSql(sql, request.encoding), hasStandardStrings, request.shapeCharsMax),
  }
}

parentPort?.on('message', (request: ScanRequest) => {
  const result = scan(request)
  const { heapTotal, external } = process.memoryUsage()
  parentPort?.postMessage({ scan: result, memoryBytes: heapTotal + external } satisfies ScanResponse, [])
})
