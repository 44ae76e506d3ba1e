/** The S3 operations of multipart uploads. */

import type { Operation } from '../call.ts'

export const multipartOperations: readonly Operation[] = []
