import { FileTooLargeError, readFileUpToSync } from '@meridian/loop'
import { codeOf, MeridianError, typedText } from '@meridian/topology'

const FILE_BYTES_MAX = 2 ** 22

/** The lines of a password file or a service file. @throws MeridianError CONFIG_INVALID if it cannot be read */
export function fileLines(what: string, file: string): string[] {
  let bytes: Buffer
  try {
    bytes = readFileUpToSync(file, FILE_BYTES_MAX)
  } catch (error) {
    const why = error instanceof FileTooLargeError ? 'it is larger than 4 MiB' : String(codeOf(error))
    throw new MeridianError('CONFIG_INVALID', `cannot read the ${what} ${file}: ${why}`)
  }
  return typedText(bytes, file).split('\n')
}
