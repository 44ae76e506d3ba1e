/** The S3 operations of multipart uploads. */

import type { Operation } from '../call.ts'
import { listMultipartUploads, listParts } from './list.ts'
import { uploadPart, uploadPartCopy } from './parts.ts'
import { abortMultipartUpload, completeMultipartUpload, createMultipartUpload } from './upload.ts'

const onUpload = { target: 'object', subresource: 'uploadId' } as const

export const multipartOperations: readonly Operation[] = [
  {
    name: 'CreateMultipartUpload',
    method: 'POST',
    target: 'object',
    subresource: 'uploads',
    run: createMultipartUpload,
  },
  { name: 'UploadPart', method: 'PUT', ...onUpload, run: uploadPart },
  {
    name: 'UploadPartCopy',
    method: 'PUT',
    ...onUpload,
    when: ({ headers }) => headers['x-amz-copy-source'] !== undefined,
    keepsAlive: true,
    run: uploadPartCopy,
  },
  { name: 'CompleteMultipartUpload', method: 'POST', ...onUpload, keepsAlive: true, run: completeMultipartUpload },
  { name: 'AbortMultipartUpload', method: 'DELETE', ...onUpload, run: abortMultipartUpload },
  { name: 'ListParts', method: 'GET', ...onUpload, run: listParts },
  { name: 'ListMultipartUploads', method: 'GET', target: 'bucket', subresource: 'uploads', run: listMultipartUploads },
]
