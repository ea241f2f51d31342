import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { placeEnvironment, withoutSecrets } from './place-secrets.ts'

const SECRET = 'abc/def+ghi=='
const OWN = {
  PATH: '/bin',
  AWS_SESSION_TOKEN: 'of another key',
  AWS_ENDPOINT_URL_S3: 'other',
  AWS_EC2_METADATA_DISABLED: 'true',
}

async function environmentOf(text: string | Buffer | undefined) {
  await using folder = await tempDir('place-secrets')
  if (text !== undefined) await writeFile(join(folder.path, 'main.env'), text)
  return await placeEnvironment(folder.path, 'main', OWN)
}

it.each([
  `AWS_REGION=eu\nAWS_SECRET_ACCESS_KEY=${SECRET}`,
  `# the key\r\nexport AWS_REGION="eu"\r\n\r\n  AWS_SECRET_ACCESS_KEY = '${SECRET}' \r\n`,
  Buffer.from(`\ufeffAWS_REGION=eu # Dublin\nAWS_SECRET_ACCESS_KEY=${SECRET}\n`, 'utf16le'),
])("the file's account replaces that of the server: %j", async (text) => {
  const environment = await environmentOf(text)
  expect(environment).toEqual({
    PATH: '/bin',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_REGION: 'eu',
    AWS_SECRET_ACCESS_KEY: SECRET,
  })
  expect(withoutSecrets(`no key ${SECRET} in eu`, environment)).toBe('no key (secret) in eu')
})

it.each([
  [undefined, /main.env: cannot be read.*needs this file/],
  ['# nothing\n', /names no storage/],
  [`AWS_REGION=eu\n${SECRET}\n`, /main.env:2 is no line/],
  [`[default]\naws_secret_access_key = ${SECRET}\n`, /main.env:1 is no line/],
  ['AWS_REGION=eu\nNODE_OPTIONS=--inspect\n', /main.env:2 is no line/],
  [`AWS_ENDPOINT_URL=https://user:${SECRET}@storage.invalid\n`, /leave the user and the password out/],
])('%j is refused, and not quoted', async (text, message) => {
  const error = await environmentOf(text).catch((thrown) => thrown)
  expect(error).toMatchObject({ code: 'CONFIG_INVALID', message: expect.stringMatching(message) })
  expect(error.message).not.toContain('abc/def')
})
