import { join } from 'node:path'
import { parseEnv } from 'node:util'
import { readConfig } from '@meridian/deploy'
import { MeridianError, messageOf } from '@meridian/topology'

type Environment = Readonly<Record<string, string | undefined>>

/** They say where the storage is, and who calls it. Those of the server's own environment must not mix with those of a file. */
const ACCOUNT = /^AWS_(ENDPOINT_URL.*|ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|PROFILE|(DEFAULT_)?REGION)$/
const SECRETS = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN']
/** A shorter value would be found in ordinary words. */
const SECRET_CHARS_MIN = 8

/**
 * The environment for work on a place: that of the server, with the variables of `PLACE.env`. The file must exist, so a server
 * calls no storage that the administrator of its machine has not named.
 *
 * @throws MeridianError CONFIG_INVALID, which quotes nothing of the file
 */
export async function placeEnvironment(folder: string, place: string, own: Environment): Promise<Environment> {
  const file = join(folder, `${place}.env`)
  const refusal = (why: string): MeridianError => new MeridianError('CONFIG_INVALID', why)
  const text = await readConfig(file).catch((error: unknown) => {
    throw refusal(
      `${messageOf(error)}. Each server of the place's region needs this file, with the AWS_ variables of the bucket`,
    )
  })
  const variables: Record<string, string> = {}
  for (const [at, line] of text.split(/\r\n|\r|\n/).entries()) {
    if (/^\s*(#|$)/.test(line)) continue
    const [name, value = ''] = Object.entries(parseEnv(line.trim()))[0] ?? ['', '']
    if (!/^AWS_[A-Z0-9_]+$/.test(name) || !/^[\x20-\x7e]*$/.test(value))
      throw refusal(
        `${file}:${at + 1} is no line such as AWS_REGION=eu-west-1; only AWS_ variables with ASCII values count`,
      )
    if (name.startsWith('AWS_ENDPOINT_URL') && value.includes('@'))
      throw refusal(`${file}:${at + 1}: leave the user and the password out of the endpoint`)
    variables[name] = value
  }
  if (!Object.keys(variables).some((name) => ACCOUNT.test(name)))
    throw refusal(`${file} names no storage: set AWS_REGION, AWS_ENDPOINT_URL or AWS_PROFILE`)
  return { ...Object.fromEntries(Object.entries(own).filter(([name]) => !ACCOUNT.test(name))), ...variables }
}

/** Some storage quotes the key in its errors, and these go into the global tier. */
export function withoutSecrets(text: string, environment: Environment): string {
  const secrets = SECRETS.map((name) => environment[name] ?? '').filter(({ length }) => length >= SECRET_CHARS_MIN)
  return secrets.reduce((rest, secret) => rest.replaceAll(secret, '(secret)'), text)
}
