import { RELEASE } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { installCloudNativePg } from '../../support/kubernetes/cloudnative-pg.ts'
import { example } from '../../support/kubernetes/page.ts'
import { OURS, REPOSITORY } from '../../support/kubernetes/regions.ts'
import {
  ALL,
  INSTALL,
  isNoEndOfSession,
  node,
  regions,
  SCHEMA,
  STEP_MS_MAX,
  underWrites,
  UPGRADE,
  urls,
  us,
  useNode,
  whyNot,
  withoutTakeover,
} from '../../support/kubernetes/suite.ts'
import { previousCommit, whyNoPreviousRelease } from '../../support/previous-release.ts'

// Follows "From 0.8.0" in docs/operating/upgrade.md, with the chart, the image and the commands of that release at the start.

const DATABASES = urls('us-east', 'eu-west')
const skipped = whyNot ? ` (skipped: ${whyNot})` : await whyNoPreviousRelease()

describe.skipIf(skipped !== '')(`the chart of 0.8.0${skipped}`, { timeout: STEP_MS_MAX }, () => {
  useNode()

  it('gets its databases', async () => {
    await regions.build('0.8.0', previousCommit())
    await installCloudNativePg(node)
    await regions.writeFiles()
    await Promise.all([regions.prepare('us-east', 1), regions.prepare('eu-west', 1), regions.prepare('us-west', 0)])
    await regions.sql('us-east', SCHEMA)
  })

  it('serves tenants in two regions', async () => {
    for (const region of ALL) await regions.in(region, INSTALL)
    await us(`${example('postgres adopt')} --yes`)
    await regions.healthy()
    await us(example('tenant move'))
    expect(await imageTags()).toEqual(['0.8.0'])
  })

  it('is upgraded under writes, and no standby copies its rows again', async () => {
    const rowVersion = () => regions.sql('eu-west', 'select xmin from organizations where id = 7')
    const before = await rowVersion()
    await regions.build()
    const { failures } = await withoutTakeover(async () => {
      await us(example('postgres install'))
      const replaceAgents = example('set image').replace('registry.example.org/meridian', REPOSITORY)
      await Promise.all(['us-east', 'eu-west'].map((region) => regions.in(region, replaceAgents)))
      for (const region of ALL) await regions.in(region, UPGRADE)
      await regions.until('us-east', example('upgrade finalize'))
    })
    expect(failures.filter(isNoEndOfSession)).toEqual([])
    expect(await imageTags()).toEqual([RELEASE.version])
    expect(JSON.parse(await us('meridian upgrade status --json')).clusterVersion).toBe(RELEASE.format)
    expect(await rowVersion()).toBe(before)
  })

  it('moves a tenant afterwards', async () => {
    const { failures } = await underWrites(() => us('meridian tenant move shop/42 --to us-east'))
    expect(failures).toEqual([])
    await us(`meridian postgres verify ${DATABASES}`)
  })
})

async function imageTags() {
  const images = await node.run(`kubectl get pods --all-namespaces ${OURS} -o 'jsonpath={.items[*].spec..image}'`)
  return [...new Set(images.split(' ').map((image) => image.split(':')[1]))]
}
