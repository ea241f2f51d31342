import { connect } from 'node:http2'
import { silentLogger } from '@meridian/loop'
import { expect, it, onTestFinished } from 'vitest'
import { FLOW_CONTROL_WINDOW_BYTES } from './limits.ts'
import { serve } from './server.ts'

it('a caller can send a large request without waiting for a round trip', async () => {
  await using server = await serve({ listen: '127.0.0.1:0', services: [], log: silentLogger })
  const session = connect(`http://${server.address}`)
  onTestFinished(() => session.destroy())
  await expect
    .poll(() => [session.remoteSettings.initialWindowSize, session.state.remoteWindowSize], { timeout: 30_000 })
    .toEqual([FLOW_CONTROL_WINDOW_BYTES, FLOW_CONTROL_WINDOW_BYTES])
})
