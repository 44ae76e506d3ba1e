/** The S3 operations on buckets and their settings. */

import type { Operation } from '../call.ts'

export const bucketOperations: readonly Operation[] = []
