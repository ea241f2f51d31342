import { huntPart } from './hunt-part.ts'

huntPart(0)
