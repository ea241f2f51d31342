import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import type { Http2SecureServer, ServerHttp2Session, ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { SecureContext } from 'node:tls'
import { MEMBERSHIP_LIMITS, serversFor } from '@meridian/agent'
import { backoffMs, systemClock } from '@meridian/loop'
import type { TlsPems } from '@meridian/loop'
import {
  GetLoadResponse,
  GetPositionsResponse,
  NodeServiceDefinition,
  TargetServiceDefinition,
} from '@meridian/protocol'
import type { RenewNodeResponse, WatchAssignmentsResponse } from '@meridian/protocol'
import { callerContext } from '@meridian/rpc'
import { MeridianError, nodeEpoch, RELEASE } from '@meridian/topology'
import type { NodeEpoch } from '@meridian/topology'
import { DatalessNode } from './dataless-node.ts'
import { framed, GRPC_CONTENT, LightConnection, LOOPBACK } from './light-connection.ts'
import type { LightCall } from './light-connection.ts'

const { registerNode, renewNode, watchAssignments } = NodeServiceDefinition.methods
const { renewEveryMs, largeRenewEveryMs, renewalsPerLease, homeEveryMs, retryDelayMsMin, retryDelayMsMax } =
  MEMBERSHIP_LIMITS
const BACKOFF = { delayMsMin: retryDelayMsMin, delayMsMax: retryDelayMsMax }
const NO_POSITIONS = framed(GetPositionsResponse, GetPositionsResponse.decode(new Uint8Array()))

interface RenewalStream extends LightCall {
  /** Of the renewal that waits for its answer. */
  sentMs?: number | undefined
}

/**
 * A node with its own certificate, address, listener and connection. It sends what `SimulatedNode` sends, as often, but with less
 * code. Unlike that, it uses one server at a time: it waits for a late answer, and does not ask the next server meanwhile.
 */
export class LightNode extends DatalessNode {
  /** Its home server comes first. */
  readonly #servers: readonly string[]
  readonly #localAddress: string
  readonly #context: SecureContext
  readonly #listener: Http2SecureServer
  readonly #callers = new Set<ServerHttp2Session>()
  readonly #isCut: () => boolean
  #epoch = nodeEpoch(0)
  #isRegistered = false
  /** The connection of the last assignments. Renewals stay there until another one has brought some. */
  #connection: LightConnection | undefined
  /** Resolves when its stream of assignments has ended. */
  #ended: Promise<unknown> | undefined
  #renewals: RenewalStream | undefined
  #renewalTimer: NodeJS.Timeout | undefined
  /** The next renewal follows the answer to the present one at once. */
  #isRenewalDue = false
  /** The controller has refused a renewal, and waits until the node has applied its assignments. */
  #isBehind = false
  #applied = { revision: 0n, digest: 0n }
  #spreadMs = 0
  #renewEveryMs: number = renewEveryMs

  /** @param isCut whether each attempt to connect would fail now */
  constructor(id: string, place: number, servers: readonly string[], pems: TlsPems, isCut: () => boolean) {
    super(id, place)
    this.#servers = serversFor(id, servers)
    // A server limits the handshakes of one address.
    this.#localAddress = `127.1.${Math.floor(place / 250)}.${1 + (place % 250)}`
    const context = callerContext(pems)
    if (context === null) throw new MeridianError('CONFIG_INVALID', `the certificate of ${id} cannot be used`)
    this.#context = context
    this.#isCut = isCut
    this.#listener = createSecureServer({ ...pems, requestCert: true })
      .on('stream', (stream, headers) => this.#answer(stream, headers[':path'] ?? ''))
      .on('session', (session) => this.#callers.add(session.once('close', () => this.#callers.delete(session))))
  }

  get epoch(): NodeEpoch {
    return this.#epoch
  }

  async start(): Promise<void> {
    await once(this.#listener.listen(0, LOOPBACK), 'listening')
    void this.#stayConnected()
    void this.#returnHome()
  }

  die(): Promise<void> {
    this.isAlive = false
    this.#listener.close()
    for (const session of this.#callers) session.destroy()
    this.#connection?.close()
    return Promise.resolve()
  }

  #answer(stream: ServerHttp2Stream, path: string): void {
    stream.on('error', () => {}).resume()
    if (stream.closed || stream.destroyed) return
    stream.respond({ ':status': 200, ...GRPC_CONTENT }, { waitForTrailers: true })
    stream.once('wantTrailers', () => stream.destroyed || stream.sendTrailers({ 'grpc-status': '0' }))
    stream.end(path.endsWith('/GetLoad') ? framed(GetLoadResponse, this.load()) : NO_POSITIONS)
  }

  async #stayConnected(): Promise<void> {
    for (let failures = 0; this.isAlive; failures += 1) {
      // A server that is about to stop ends the stream, and still takes renewals.
      const leaving = this.#connection?.isOpen === true ? this.#connection.server : undefined
      for (const server of this.#servers.toSorted((a, b) => Number(a === leaving) - Number(b === leaving))) {
        if (!(await this.#use(server))) continue
        await this.#streamEnded()
        failures = 0
        break
      }
      const isSpread = this.#spreadMs > 0 && !this.hasLease && this.#connection?.isOpen !== true
      await sleep(isSpread ? this.#spreadMs * Math.random() : backoffMs(BACKOFF, failures, Math.random))
    }
  }

  async #returnHome(): Promise<void> {
    const [home = ''] = this.#servers
    while (this.isAlive) {
      await sleep(homeEveryMs * (0.5 + Math.random()))
      if (this.isAssigned && this.#connection?.server !== home) await this.#use(home)
    }
  }

  /** Resolves when the stream of assignments has ended, and no other has replaced it. */
  async #streamEnded(): Promise<void> {
    for (let ended; ended !== this.#ended; await ended) ended = this.#ended
    this.isAssigned = false
  }

  /** Connects, and registers if need be. @returns whether assignments have come; then this connection replaces the last one */
  async #use(server: string): Promise<boolean> {
    if (!this.isAlive || this.#isCut()) return false
    const connection = await LightConnection.open(server, this.#localAddress, this.#context).catch(() => undefined)
    if (connection === undefined) return false
    for (let failures = 0; !this.#isRegistered && connection.isOpen; failures += 1) {
      if (failures > 0) await sleep(backoffMs(BACKOFF, failures, Math.random))
      if (connection.isOpen) await this.#register(connection)
    }
    const isUsed = connection.isOpen && (await this.#follow(connection)) && this.isAlive
    if (!isUsed) connection.close()
    return isUsed
  }

  async #register(connection: LightConnection): Promise<void> {
    // It listens on a TCP port.
    const { port } = this.#listener.address() as AddressInfo
    const place = { nodeId: this.id, zone: this.zone, address: `${LOOPBACK}:${port}`, capacity: 100 }
    const attempt = { previousEpoch: this.#epoch, attempt: `after-${this.#epoch}`, isOwnAttempt: true }
    await connection.ask(NodeServiceDefinition, registerNode, { ...place, ...attempt, ...RELEASE }, (answer) => {
      this.#epoch = nodeEpoch(answer.nodeEpoch)
      this.#applied = { revision: 0n, digest: 0n }
      this.#isRegistered = true
    })
  }

  /** @returns whether the stream has brought a message before its end */
  #follow(connection: LightConnection): Promise<boolean> {
    const heard = Promise.withResolvers<boolean>()
    let isFirst = true
    const take = (message: WatchAssignmentsResponse): void => {
      if (!isFirst && connection !== this.#connection) return
      const gaveUp = this.apply(message)
      if (message.revision > 0n) this.#applied = { revision: message.revision, digest: message.digest }
      if (isFirst) this.#adopt(connection, ended)
      if (isFirst || gaveUp || this.#isBehind) this.#renew()
      isFirst = false
      heard.resolve(true)
    }
    const request = { nodeId: this.id, digest: this.#applied.digest }
    const ended = connection.ask(NodeServiceDefinition, watchAssignments, request, take)
    void ended.then(() => heard.resolve(false))
    return heard.promise
  }

  #adopt(connection: LightConnection, ended: Promise<unknown>): void {
    this.#connection?.close()
    this.#connection = connection
    this.#ended = ended
    this.#renewals = undefined
    this.server = connection.server
    void this.#followOrders(connection)
  }

  async #followOrders(connection: LightConnection): Promise<void> {
    const { watchOrders } = TargetServiceDefinition.methods
    while (connection.isOpen) {
      const { details } = await connection.ask(TargetServiceDefinition, watchOrders, { nodeId: this.id }, () => {})
      await sleep(retryDelayMsMax + Number(details['spreadMs'] ?? 0) * Math.random())
    }
  }

  #renew(): void {
    const [connection, sentMs] = [this.#connection, systemClock.nowMs()]
    if (connection?.isOpen !== true) return
    this.#isRenewalDue = this.#renewals?.sentMs !== undefined
    if (this.#isRenewalDue) return
    clearTimeout(this.#renewalTimer)
    this.#renewals ??= this.#openRenewals(connection)
    this.#renewals.sentMs = sentMs
    this.#isBehind = false
    const ranges = this.pairs.map(({ rangeId, generation }) => ({ rangeId, generation, remainingMs: 0 }))
    const request = { nodeId: this.id, nodeEpoch: this.#epoch, appliedRevision: this.#applied.revision }
    this.#renewals.stream.write(framed(renewNode.requestType, { ...request, ranges, forgoesLease: true }))
  }

  #openRenewals(connection: LightConnection): RenewalStream {
    const planNext = (sentMs: number): void => {
      const pauseMs = this.#renewEveryMs * (0.8 + 0.4 * Math.random()) - (systemClock.nowMs() - sentMs)
      clearTimeout(this.#renewalTimer)
      this.#renewalTimer = setTimeout(() => this.#renew(), this.#isRenewalDue ? 0 : Math.max(0, Math.round(pauseMs)))
    }
    const granted = ({ leaseMs, reconnectSpreadMs = 0 }: RenewNodeResponse): void => {
      const { sentMs = -Infinity } = renewals
      renewals.sentMs = undefined
      this.lease.granted(sentMs, leaseMs)
      this.#spreadMs = reconnectSpreadMs
      this.#renewEveryMs = Math.min(
        reconnectSpreadMs > 0 ? largeRenewEveryMs : renewEveryMs,
        leaseMs / renewalsPerLease,
      )
      planNext(sentMs)
    }
    const call = connection.call(NodeServiceDefinition, renewNode, granted, '-periodic')
    const renewals: RenewalStream = { ...call }
    void call.ended.then(({ code, details }) => {
      if (this.#renewals !== renewals) return
      this.#renewals = undefined
      if (code === 'NODE_EPOCH_STALE') {
        this.isExpired = true
        this.#isRegistered = false
        return connection.close()
      }
      this.#isBehind = details['behind'] !== undefined
      this.#isRenewalDue ||= this.#isBehind && BigInt(details['behind'] ?? 0) <= this.#applied.revision
      // Like a full node, it tries again soon after any other failure.
      if (renewals.sentMs !== undefined) planNext(renewals.sentMs - (this.#isBehind ? 0 : this.#renewEveryMs / 2))
    })
    return renewals
  }
}
