import { freeBasePort, tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { launch } from '../../support/meridian-process.ts'

it.each(['postgres', 'reference'])(
  'all claims of the demo hold in the acts "%s"',
  { timeout: 1_800_000 },
  async (acts) => {
    await using folder = await tempDir('meridian-demo-')
    const { code, out, err } = await launch(
      '--data',
      folder.path,
      'demo',
      '--act',
      acts,
      '--base-port',
      String(await freeBasePort()),
    )
    expect(code, out + err).toBe(0)
    expect(out).toContain('All claims hold')
  },
)
