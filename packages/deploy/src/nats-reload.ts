import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { hasRetiredRoot, readPems, systemClock } from '@meridian/loop'
import type { TlsPems } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import { askListener } from './certs/ask-listener.ts'
import { differenceOf } from './certs/listener-status.ts'
import type { NatsPlace } from './nats-place.ts'

const LOOK_EVERY_MS = 5000
/** NATS has refused a reload if it still answers with its old files this many times. */
const ASKS = 10
const ASK_EVERY_MS = 300
const CHECK_MS_MAX = 30_000

const run = promisify(execFile)

export interface NatsRenewalOptions {
  /** Has the three files of NATS. */
  readonly folder: string
  /** As it was when NATS started. */
  readonly place: NatsPlace
  /** Path of nats-server. */
  readonly program: string
  /** NATS runs already, perhaps with older files. */
  readonly isRunning?: boolean
  /** Sends it SIGHUP. */
  readonly reload: () => void
  /** Begins its restart. */
  readonly restart: () => void
  readonly tell: (text: string) => void
}

/**
 * Makes nats-server use new certificate files. It reads them at SIGHUP, together with its configuration. If that has a change
 * which needs a restart, such as the gateway of a new region, it refuses the whole reload and tells only its log. So it is asked what
 * it presents, and restarted if that is still the old certificate. It carries only hints: a restart loses nothing.
 */
export class NatsRenewal {
  readonly #options: NatsRenewalOptions
  /** The files that NATS is known to use. */
  #used: TlsPems | undefined
  /** The files for which it was restarted: if that did not help, another restart does not. */
  #restartedFor: TlsPems | undefined
  #told = ''

  private constructor(options: NatsRenewalOptions, used: TlsPems | undefined) {
    this.#options = options
    this.#used = used
  }

  /** Call it before NATS starts, so that no change is missed. @throws Error as `readPems` */
  static async open(options: NatsRenewalOptions): Promise<NatsRenewal> {
    return new NatsRenewal(options, options.isRunning === true ? undefined : await readPems(options.folder))
  }

  /** Looks at the files until it is disposed. What fails is told once, and tried again. */
  watch(everyMs = LOOK_EVERY_MS): Disposable {
    const ended = new AbortController()
    const { signal } = ended
    const looks = async (): Promise<never> => {
      for (;;) {
        await systemClock.sleep(everyMs, signal)
        await this.#look(signal).catch((error: unknown) => {
          if (!signal.aborted) this.#tell(`is not known to use its new certificate files: ${messageOf(error)}`)
        })
      }
    }
    // Only the disposal ends it.
    looks().catch(() => {})
    return { [Symbol.dispose]: () => ended.abort() }
  }

  async #look(signal: AbortSignal): Promise<void> {
    const { folder, place, reload } = this.#options
    const pems = await readPems(folder)
    if (areSame(pems, this.#used)) return
    // A reload would keep the connections that the retired root has admitted.
    if (this.#used !== undefined && hasRetiredRoot(this.#used.ca, pems.ca)) {
      await this.#restart('has connections from before a root was retired', signal)
      this.#used = undefined
      return
    }
    const ask = async (): Promise<string | undefined> =>
      differenceOf(await askListener({ address: place.listens[0] ?? '', greets: true }, pems), pems)
    // SIGHUP ends a nats-server that has only just started. One that answers handles it.
    let difference = await ask()
    reload()
    for (let asks = 0; difference !== undefined && asks < ASKS; asks += 1) {
      await systemClock.sleep(ASK_EVERY_MS, signal)
      difference = await ask()
    }
    if (difference === undefined) {
      this.#used = pems
      this.#told = ''
      return
    }
    // The files may have changed again, and NATS may have read those.
    if (!areSame(pems, await readPems(folder))) return
    if (areSame(pems, this.#restartedFor))
      throw new Error(`after a restart it still ${difference}; see ${place.confPath}`)
    await this.#restart(`has refused to reload, and ${difference}`, signal)
    this.#restartedFor = pems
  }

  async #restart(why: string, signal: AbortSignal): Promise<void> {
    const { place, program, restart } = this.#options
    // With a configuration that is wrong it would not come back.
    await run(program, ['-t', '--config', place.confPath], { signal, timeout: CHECK_MS_MAX })
    this.#tell(`${why}: it is restarted`)
    restart()
  }

  #tell(text: string): void {
    if (text !== this.#told) this.#options.tell(`${this.#options.place.name} ${text}`)
    this.#told = text
  }
}

const areSame = (a: TlsPems, b: TlsPems | undefined): boolean =>
  b !== undefined && a.ca.equals(b.ca) && a.cert.equals(b.cert)
