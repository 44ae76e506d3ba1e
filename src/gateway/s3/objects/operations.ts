/** The S3 operations on objects. */

import type { Operation } from '../call.ts'
import { getObjectAttributes } from './attributes.ts'
import { copyObject } from './copy.ts'
import { deleteObject, deleteObjects } from './delete.ts'
import { getObject } from './get.ts'
import { putObject } from './put.ts'
import {
  deleteObjectTagging,
  getObjectAcl,
  getObjectLegalHold,
  getObjectRetention,
  getObjectTagging,
  putObjectAcl,
  putObjectLegalHold,
  putObjectRetention,
  putObjectTagging,
} from './subresources.ts'

const target = 'object'

export const objectOperations: readonly Operation[] = [
  { name: 'GetObject', method: 'GET', target, run: getObject },
  { name: 'HeadObject', method: 'HEAD', target, run: getObject },
  { name: 'PutObject', method: 'PUT', target, run: putObject },
  {
    name: 'CopyObject',
    method: 'PUT',
    target,
    when: ({ headers }) => headers['x-amz-copy-source'] !== undefined,
    keepsAlive: true,
    run: copyObject,
  },
  { name: 'DeleteObject', method: 'DELETE', target, run: deleteObject },
  { name: 'DeleteObjects', method: 'POST', target: 'bucket', subresource: 'delete', run: deleteObjects },
  { name: 'GetObjectAttributes', method: 'GET', target, subresource: 'attributes', run: getObjectAttributes },
  { name: 'GetObjectTagging', method: 'GET', target, subresource: 'tagging', run: getObjectTagging },
  { name: 'PutObjectTagging', method: 'PUT', target, subresource: 'tagging', run: putObjectTagging },
  { name: 'DeleteObjectTagging', method: 'DELETE', target, subresource: 'tagging', run: deleteObjectTagging },
  { name: 'GetObjectAcl', method: 'GET', target, subresource: 'acl', run: getObjectAcl },
  { name: 'PutObjectAcl', method: 'PUT', target, subresource: 'acl', run: putObjectAcl },
  { name: 'GetObjectRetention', method: 'GET', target, subresource: 'retention', run: getObjectRetention },
  { name: 'PutObjectRetention', method: 'PUT', target, subresource: 'retention', run: putObjectRetention },
  { name: 'GetObjectLegalHold', method: 'GET', target, subresource: 'legal-hold', run: getObjectLegalHold },
  { name: 'PutObjectLegalHold', method: 'PUT', target, subresource: 'legal-hold', run: putObjectLegalHold },
]
