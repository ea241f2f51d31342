import { endPauses, pauseOf } from '@meridian/global'
import { TakeoverServiceDefinition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import { pauseNotes } from '../paused-takeovers.ts'
import { feature } from './feature.ts'

export const takeoverPause = feature({
  open: ({ globalStore: store, globalView: view, clock, wallMs }, { hlc, log }) => ({
    globalDuties: [(...leading) => endPauses({ store, view, hlc, clock, wallMs, log }, ...leading)],
  }),
  services: (_, { global }) => [implement(TakeoverServiceDefinition, global.takeover)],
  notes: pauseNotes,
  metrics: ({ globalView }) => ({ takeoversPaused: pauseOf(globalView) !== undefined }),
})
