import { cp, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { output } from './output.ts'

/** Packs the Helm chart as `helm package` does. @returns name of the file in `scratch` */
export async function writeChart(
  root: string,
  scratch: string,
  version: string,
  tarOptions: readonly string[],
): Promise<string> {
  const [folder, file] = [join(scratch, 'chart'), `meridian-${version}.tgz`]
  await mkdir(folder)
  await cp(join(root, 'regions/chart'), join(folder, 'meridian'), { recursive: true })
  const packing = ['--mode=u=rwX,go=rX', '-I', 'gzip -6n', '-C', folder, '-cf', join(scratch, file), 'meridian']
  await output('tar', [...tarOptions, ...packing])
  return file
}
