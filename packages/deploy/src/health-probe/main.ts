/** `node main.ts FOLDER HOST:PORT`: asks `/healthz` with the certificate in FOLDER. For Kubernetes, which has none. Exits with 0 or 1. */
import { get } from 'node:https'
import { readPems } from '@meridian/loop'

const [folder = '', address = ''] = process.argv.slice(2)
get(`https://${address}/healthz`, await readPems(folder), ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1))
