import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'

export interface SelfSigned {
  readonly cert: string
  readonly key: string
  /** The path of the PEM file that contains `cert`. */
  readonly file: string
}

/** Creates a self-signed certificate for 127.0.0.1 in `folder`, for tests of TLS. It is valid for one day. */
export async function selfSigned(folder: string): Promise<SelfSigned> {
  const [file, keyFile] = [join(folder, 'tls.crt'), join(folder, 'tls.key')]
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', keyFile]
  const names = ['-subj', '/CN=127.0.0.1', '-addext', 'subjectAltName=IP:127.0.0.1']
  await promisify(execFile)('openssl', ['req', '-x509', '-days', '1', ...key, ...names, '-out', file])
  return { cert: await readFile(file, 'utf8'), key: await readFile(keyFile, 'utf8'), file }
}
