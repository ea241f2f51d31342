import type { Recorder, WorkloadEvent } from '@meridian/history'
import { timedWrite } from '../workload/timed-write.ts'

/** The latest acknowledged write of a client region to a range. Times are those of the recorder. */
export interface Beat {
  readonly client: string
  readonly range: string
  sent: number
  acknowledged: number
}

/** Follows the history while it grows. */
export class Pulse {
  readonly #recorder: Recorder
  readonly #layout: WorkloadEvent
  readonly #beats: readonly Beat[]
  #read = 0
  #commitSent = 0

  constructor(recorder: Recorder, layout: WorkloadEvent) {
    this.#recorder = recorder
    this.#layout = layout
    const clients = [...new Set(layout.clients.map(({ region }) => region))]
    const acknowledged = recorder.now()
    this.#beats = clients.flatMap((client) =>
      layout.ranges.map(({ owner }) => ({ client, range: owner, sent: 0, acknowledged })),
    )
  }

  get beats(): readonly Readonly<Beat>[] {
    this.#catchUp()
    return this.#beats
  }

  /** When the latest change of the global tier that committed was sent. */
  get commitSent(): number {
    this.#catchUp()
    return this.#commitSent
  }

  #catchUp(): void {
    const events = this.#recorder.events.slice(this.#read)
    this.#read += events.length
    for (const event of events) {
      if (event.kind === 'drill.commit' && event.ok) this.#commitSent = Math.max(this.#commitSent, event.t0)
      const write = timedWrite(event, this.#layout)
      if (write?.status !== 'ok') continue
      const beat = this.#beats.find(({ client, range }) => client === write.client && range === write.range)
      if (beat === undefined) continue
      beat.sent = Math.max(beat.sent, write.t0)
      beat.acknowledged = Math.max(beat.acknowledged, write.t)
    }
  }
}
