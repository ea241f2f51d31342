import { readFileSync } from 'node:fs'

/**
 * The changes that may get generated input. A new one is left out until it is listed here. Never list one that takes an address,
 * ends a process, causes a fault, or can take the rights of the caller.
 */
const HARMLESS = `
  createKeyspace deleteKeyspace assignRanges markRangeLost mergeRanges openRanges setRangePolicy setReplication splitRange
  transferRange mergeShards splitShard preferLeader abortMove dropQuarantine drainNode undrainNode balanceRegion abortOperation
  approveOperation drainRegion undrainRegion readmitRegion changeSettings handOverShard moveReplica finalizeUpgrade setRole
  decommissionNode rebalanceShards moveShard updateReplicationConfig electShardLeader setResidency clearResidency pauseTakeovers
  resumeTakeovers applyParameters rollBackParameters startRollout pauseRollout resumeRollout retryRollout rollBackRollout putTexts
  placeTenants moveHome`
  .trim()
  .split(/\s+/)

/** The same code reads these headers for every call. Two calls are enough to try them. */
const SHARED_HEADER = /\/(region|node|reason|idempotencyKey|ifMatch)$/
/** A valid timeout of 1 ms gets a 5xx, as it should. */
const TIMEOUT_HEADER = /\/timeout$/
const WITH_HEADERS = ['getProcess', 'splitRange']
/** Inputs at larger limits take minutes to generate. `http-api-requests.test.ts` has those. */
const LIMIT_MAX = 2000
/** Names that exist, so that requests get past the look-up. */
const EXAMPLES: Partial<Record<string, string>> = {
  keyspace: 'fuzzed',
  owner: 'us-east',
  region: 'ap-southeast',
  nodeId: 'us-east-n3',
  shardId: '1.0',
  kind: 'parameters',
  name: 'fuzzed',
  'Meridian-Node': 'us-east-n1',
}

interface Call {
  readonly operationId: string
  readonly responses: object
  readonly parameters: readonly { readonly $ref?: string }[]
}

/** The part of the OpenAPI document that schemathesis can try in minutes. Its answers are as the whole document has them. */
export function fuzzedDocument(file: string) {
  const whole = JSON.parse(readFileSync(file, 'utf8'), (key, value) => {
    if (/^max(Length|Items|Properties)$/.test(key) && value > LIMIT_MAX) return undefined
    if (value?.type === 'string' && key in EXAMPLES) return { ...value, examples: [EXAMPLES[key]] }
    if (value?.in !== undefined && value.name in EXAMPLES) return { ...value, example: EXAMPLES[value.name] }
    return value
  })
  const isTried = (verb: string, { operationId, responses }: Call): boolean =>
    verb === 'get' ? !JSON.stringify(responses).includes('text/event-stream') : HARMLESS.includes(operationId)
  const calls = Object.entries<Record<string, Call>>(whole.paths).flatMap(([path, verbs]) =>
    Object.entries(verbs).flatMap(([verb, call]) => (isTried(verb, call) ? [{ path, verb, call }] : [])),
  )
  const paths: Record<string, object> = {}
  for (const { path, verb, call } of calls) {
    const hasHeaders = WITH_HEADERS.includes(call.operationId)
    const parameters = call.parameters.filter(
      ({ $ref = '' }) => !TIMEOUT_HEADER.test($ref) && (hasHeaders || !SHARED_HEADER.test($ref)),
    )
    paths[path] = { ...paths[path], [verb]: { ...call, parameters } }
  }
  // The certificate is given outside the document.
  return { document: { ...whole, paths, security: [] }, calls: calls.length }
}
