import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { MeridianError } from '@meridian/topology'
import { ZONES } from './layout.ts'
import type { NodeCommand, NodeCommands, NodePlace } from './node-process.ts'

const PROGRAM = fileURLToPath(new URL('./node-process.ts', import.meta.url))
/** Each has three to five open files. */
const LIGHT_NODES_PER_PROCESS = 2502
const FULL_NODES_PER_PROCESS = 300

/** The nodes from `from` until before `to` share a process. */
export interface NodeShare {
  readonly from: number
  readonly to: number
  readonly isLight: boolean
  /** They are in the half that a storm cuts off. */
  readonly isCut: boolean
}

/** Each half has half of the full nodes. The three nodes that have the same shards stay together. */
export function sharesOf(nodes: number, fullNodes: number): NodeShare[] {
  const whole = (count: number): number => count - (count % ZONES.length)
  const [middle, full] = [whole(Math.floor(nodes / 2)), whole(Math.floor(fullNodes / 2))]
  const shares = (from: number, to: number, isLight: boolean, isCut: boolean): NodeShare[] => {
    const size = isLight ? LIGHT_NODES_PER_PROCESS : FULL_NODES_PER_PROCESS
    return Array.from({ length: Math.ceil((to - from) / size) }, (_, at) => from + at * size).map((first) => ({
      from: first,
      to: Math.min(to, first + size),
      isLight,
      isCut,
    }))
  }
  const half = (from: number, to: number, isCut: boolean): NodeShare[] => {
    const firstLight = fullNodes >= nodes ? to : from + full
    return [...shares(from, firstLight, false, isCut), ...shares(firstLight, to, true, isCut)]
  }
  return [...half(0, middle, false), ...half(middle, nodes, true)]
}

type Result<Name extends keyof NodeCommands> = Awaited<ReturnType<NodeCommands[Name]>>

/** Runs `node-process.ts`. */
export class NodeProcess implements AsyncDisposable {
  readonly share: NodeShare
  readonly #child: ChildProcess
  readonly #ended: Promise<unknown>
  readonly #waiting = new Map<number, PromiseWithResolvers<unknown>>()
  #failure: MeridianError | undefined
  #calls = 0

  constructor(share: NodeShare) {
    this.share = share
    this.#child = fork(PROGRAM, {
      execArgv: [],
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    })
    this.#child.on('message', ({ id, result }: { readonly id: number; readonly result: unknown }) => {
      this.#waiting.get(id)?.resolve(result)
      this.#waiting.delete(id)
    })
    this.#ended = new Promise((resolve) => this.#child.once('exit', resolve).on('error', resolve)).then(() => {
      this.#failure = new MeridianError(
        'UNAVAILABLE',
        `the process of the nodes ${share.from + 1} to ${share.to} has ended`,
      )
      for (const { reject } of this.#waiting.values()) reject(this.#failure)
    })
  }

  /** @throws MeridianError UNAVAILABLE if the process has ended */
  ask<Name extends keyof NodeCommands>(name: Name, ...values: Parameters<NodeCommands[Name]>): Promise<Result<Name>> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure)
    const [answer, id] = [Promise.withResolvers<unknown>(), (this.#calls += 1)]
    this.#waiting.set(id, answer)
    this.#child.send({ id, name, values } satisfies NodeCommand)
    // The process answers with the result of this command.
    return answer.promise as Promise<Result<Name>>
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#ended
  }
}

/** The processes of all nodes of a region. */
export class Fleet implements AsyncDisposable {
  readonly processes: readonly NodeProcess[]

  constructor(shares: readonly NodeShare[]) {
    this.processes = shares.map((share) => new NodeProcess(share))
  }

  async prepare(places: readonly NodePlace[], servers: readonly string[]): Promise<void> {
    await Promise.all(
      this.processes.map((each) =>
        each.ask('prepare', places.slice(each.share.from, each.share.to), servers, each.share.isLight),
      ),
    )
  }

  /** The answer of each process, in the order of the nodes. */
  ask<Name extends keyof NodeCommands>(name: Name, ...values: Parameters<NodeCommands[Name]>): Promise<Result<Name>[]> {
    return Promise.all(this.processes.map((each) => each.ask(name, ...values)))
  }

  /** The number of nodes in the processes that pass this test. */
  count(passes: (share: NodeShare) => boolean): number {
    return this.processes.reduce((sum, { share }) => sum + (passes(share) ? share.to - share.from : 0), 0)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.processes.map((each) => each[Symbol.asyncDispose]()))
  }
}
