import type { DescField, DescMessage, DescMethod, DescService } from '@bufbuild/protobuf'

type Commented = DescField | DescMessage | DescMethod | DescService

/** The comment above something in its proto file, on one line. Undefined if it has none. */
export function commentOf(desc: Commented): string | undefined {
  const path = pathOf(desc).join()
  const { file } = desc.kind === 'field' || desc.kind === 'rpc' ? desc.parent : desc
  const { leadingComments = '' } = file.proto.sourceCodeInfo?.location.find((each) => each.path.join() === path) ?? {}
  const lines = leadingComments.split('\n').filter((line) => !line.includes('buf:lint'))
  return lines.join(' ').replaceAll(/\s+/g, ' ').trim() || undefined
}

/** By the numbers of the fields in `descriptor.proto`. */
function pathOf(desc: Commented): readonly number[] {
  if (desc.kind === 'field') return [...pathOf(desc.parent), 2, desc.parent.proto.field.indexOf(desc.proto)]
  if (desc.kind === 'rpc') return [...pathOf(desc.parent), 2, desc.parent.proto.method.indexOf(desc.proto)]
  if (desc.kind === 'service') return [6, desc.file.proto.service.indexOf(desc.proto)]
  if (desc.parent === undefined) return [4, desc.file.proto.messageType.indexOf(desc.proto)]
  return [...pathOf(desc.parent), 3, desc.parent.proto.nestedType.indexOf(desc.proto)]
}
