import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { logFolder } from '@meridian/deploy'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { withoutSecrets, writeSupportBundle } from './bundle.ts'

it('a support bundle has no passwords', () => {
  const text = [
    'listen: 10.0.0.1',
    'password: "hunter2"',
    'NATS_TOKEN=abc',
    'url: nats://me:pass@10.0.0.1:4222',
    '',
  ].join('\n')
  expect(withoutSecrets(text)).toBe(
    ['listen: 10.0.0.1', 'password: (removed)', 'NATS_TOKEN=(removed)', 'url: nats://(removed)@10.0.0.1:4222', ''].join(
      '\n',
    ),
  )
})

it('a damaged configuration and an unreadable log do not keep the other files out of a support bundle', async () => {
  await using temp = await tempDir('support-')
  const [folder, dataDir] = [join(temp.path, 'eu'), join(temp.path, 'data')]
  await mkdir(folder)
  await writeFile(join(folder, 'meridian.yaml'), 'region: [')
  await mkdir(join(logFolder(dataDir), 'unreadable.log'), { recursive: true })
  await writeFile(join(logFolder(dataDir), 'eu-s1.log'), 'why it ended')
  const out = join(temp.path, 'bundle.tar.gz')
  const { signal } = new AbortController()
  const files = await writeSupportBundle({ folder, dataDir, world: undefined, tls: undefined, out, signal })
  expect(Object.fromEntries(files.map(({ file, isAnswer }) => [file, isAnswer]))).toMatchObject({
    'configuration.txt': false,
    'configuration/meridian.yaml': true,
    'logs/eu-s1.log': true,
    'logs/unreadable.log': false,
  })
}, 60_000)
