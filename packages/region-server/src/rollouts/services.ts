import {
  OrderRelayServiceDefinition,
  RolloutServiceDefinition,
  SurveyServiceDefinition,
  TargetServiceDefinition,
  TextServiceDefinition,
} from '@meridian/protocol'
import type { TargetReport, WatchOrdersResponse } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Call, Service } from '@meridian/rpc'
import {
  cutText,
  identityText,
  isDigest,
  isMeridianError,
  MeridianError,
  nodeId,
  subjectParts,
  TEXT_LIMITS,
} from '@meridian/topology'
import { badField } from '../request-fields.ts'
import { spreadMsFor } from '../nodes/handshake-pace.ts'
import { rolloutHandlers } from './handlers.ts'
import type { RolloutParts } from './start-rollout.ts'
import { APPLICATION } from './target-board.ts'
import type { TargetBoard, Watcher } from './target-board.ts'

const SUBJECTS_MAX = 64
const DETAILS_BYTES_MAX = 64 * 1024
const SHARDS_MAX = 1000

/** The services of rollouts: for operators, for targets, and for other servers. */
export function rolloutServices(parts: () => RolloutParts): Service[] {
  return [
    implement(RolloutServiceDefinition, rolloutHandlers(parts)),
    implement(SurveyServiceDefinition, {
      surveyRegion: (request, { signal }) =>
        Promise.try(() => parts().rollouts.survey(boardOf(parts()), request, signal)),
    }),
    implement(TextServiceDefinition, {
      getTexts: async (request, { signal }) => {
        const { digests, ancestors } = request
        if (digests.length > TEXT_LIMITS.getMax || !digests.every(isDigest))
          throw badField('digests', `at most ${TEXT_LIMITS.getMax}, each of 64 lower-case hex digits`)
        if (ancestors > TEXT_LIMITS.getMax) throw badField('ancestors', `at most ${TEXT_LIMITS.getMax}`)
        return { texts: await parts().rollouts.texts.get(request, signal) }
      },
    }),
    implement(TargetServiceDefinition, {
      watchOrders: async function* (request, call) {
        const server = parts()
        const { kinds, subjects } = request
        const sender = senderOf(request, call)
        if (kinds.length > SUBJECTS_MAX || kinds.some(({ length }) => length > 32))
          throw badField('kinds', 'too many, or too long')
        if (subjects.length > SUBJECTS_MAX || (request.nodeId === '') === (subjects.length === 0))
          throw badField('subjects', `an application names 1 to ${SUBJECTS_MAX}, and a node none`)
        for (const each of subjects) subjectParts(each)
        const watch = isRelayed(server, request) ? relayedOrders : ownOrders
        yield* watch(server, { ...sender, kinds, subjects }, call.signal)
      },
      sendReports: async (request, call) => {
        const [server, sender, reports] = [parts(), senderOf(request, call), request.reports.map(bounded)]
        const relayed = { caller: sender.caller, nodeId: sender.id, session: request.session, reports }
        if (!isRelayed(server, request) || !(await server.rollouts.relay.report(relayed, call.signal)))
          boardOf(server).report(sender, request.session, reports, request.leaving)
        return {}
      },
    }),
    implement(OrderRelayServiceDefinition, {
      watchRelayedOrders: (_, { signal }) => parts().rollouts.relayed.watch(signal),
      changeWatchers: ({ link, changes }) =>
        Promise.try(() => {
          const { relayed } = parts().rollouts
          for (const { ticket, watcher: node } of changes) {
            if (node === undefined) relayed.close(link, ticket)
            else {
              const watcher = {
                id: nodeId(node.nodeId),
                caller: node.caller,
                client: '',
                kinds: node.kinds,
                subjects: [],
              }
              relayed.open(link, ticket, (signal) => ownOrders(parts(), watcher, signal))
            }
          }
          return {}
        }),
      relayReports: ({ caller, nodeId: id, session, reports }) =>
        Promise.try(() => {
          boardOf(parts()).report({ id: nodeId(id), caller }, session, reports.map(bounded), false)
          return {}
        }),
    }),
  ]
}

/** Applications and the nodes of a small region connect to the controller. */
const isRelayed = (server: RolloutParts, request: { readonly nodeId: string }): boolean =>
  request.nodeId !== '' && server.rollouts.board === undefined && server.isLarge()

async function* ownOrders(
  server: RolloutParts,
  watcher: Watcher,
  signal: AbortSignal,
): AsyncGenerator<WatchOrdersResponse> {
  const board = boardOf(server)
  if (!watcher.id.startsWith(APPLICATION) && !server.regionView.nodes.has(nodeId(watcher.id)))
    throw new MeridianError('NODE_UNKNOWN', `node ${watcher.id} has not registered yet`)
  try {
    yield* board.watch(watcher, signal)
  } catch (error) {
    // All streams end with the term, so their nodes must not look for the next controller at once.
    throw isMeridianError(error, 'NOT_CONTROLLER') ? notController(server, undefined) : error
  }
}

async function* relayedOrders(
  server: RolloutParts,
  { id, caller, kinds }: Watcher,
  signal: AbortSignal,
): AsyncGenerator<WatchOrdersResponse> {
  const controller = server.controller.controllerAddress
  if (controller === undefined) throw notController(server, undefined)
  let isHeard = false
  try {
    for await (const orders of server.rollouts.relay.watch(
      controller,
      { nodeId: id, caller, kinds: [...kinds] },
      signal,
    )) {
      isHeard = true
      yield orders
    }
  } catch (error) {
    if (isMeridianError(error, 'NODE_UNKNOWN') || isMeridianError(error, 'FORBIDDEN')) throw error
    // If this server cannot reach the controller, the node goes there itself. Otherwise it comes back here.
    const isUnreached = !isHeard && !isMeridianError(error, 'NOT_CONTROLLER')
    throw notController(server, isUnreached ? controller : undefined)
  }
}

function boardOf(parts: RolloutParts): TargetBoard {
  if (parts.rollouts.board !== undefined) return parts.rollouts.board
  throw notController(parts, parts.controller.controllerAddress)
}

function notController({ regionView }: RolloutParts, controller: string | undefined): MeridianError {
  const spreadMs = spreadMsFor(regionView.nodes.size)
  return new MeridianError('NOT_CONTROLLER', 'This server is not the controller of the region.', {
    details: { ...(controller !== undefined && { controller }), ...(spreadMs > 0 && { spreadMs: String(spreadMs) }) },
  })
}

/** The access table has made sure that only a node names a node, and only itself. */
function senderOf(
  request: Readonly<Record<'nodeId' | 'application', string>>,
  { caller: identity }: Call,
): Pick<Watcher, 'id' | 'caller' | 'client'> {
  const caller = identity === undefined ? '' : identityText(identity)
  // A person who has logged in may have the name of a certificate.
  const client = identity && (identity.role === 'client' && identity.groups === undefined ? identity.name : '')
  if (request.nodeId !== '' && request.application === '') return { id: nodeId(request.nodeId), caller, client }
  if (request.nodeId === '' && /^[\w.-]{1,64}$/.test(request.application))
    return { id: APPLICATION + request.application, caller, client }
  throw badField('application', 'give it or node_id. It has 1 to 64 letters, digits and ".", "_", "-"')
}

/** Cuts instead of refusing: a target would send the same report again and again. */
function bounded(report: TargetReport): TargetReport {
  const { has, details, failedShards } = report
  const short = (text: string): string => cutText(text, 128)
  const bytes = Object.entries(details).reduce((sum, [name, value]) => sum + Buffer.byteLength(name + value), 0)
  return {
    ...report,
    has: has && { number: has.number, digest: short(has.digest), label: cutText(has.label, 256) },
    operation: short(report.operation),
    stage: short(report.stage),
    digest: short(report.digest),
    state: short(report.state),
    error: cutText(report.error, 1000),
    progress: cutText(report.progress, 200),
    failedShards: (failedShards.length > SHARDS_MAX ? [] : failedShards).map(({ shardId, error }) => ({
      shardId: short(shardId),
      error: cutText(error, 200),
    })),
    details:
      bytes > DETAILS_BYTES_MAX ? { omitted: `${bytes} bytes of details, of at most ${DETAILS_BYTES_MAX}` } : details,
  }
}
