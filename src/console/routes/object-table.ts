/** The rows of the route table for buckets and objects. */

import { listBuckets, listObjects, showObject } from './browse.ts'
import { calling, type Route } from './route.ts'
import { download, upload } from './transfers.ts'
import { listVersions, restoreVersion, setEncryption, setVersioning, shareObject } from './versions.ts'

export const objectRoutes: readonly Route[] = [
  { method: 'GET', path: '/api/buckets', permission: 'authenticated', public: true, answer: calling(listBuckets) },
  { method: 'GET', path: '/api/objects', permission: 's3:ListBucket', public: true, answer: calling(listObjects) },
  { method: 'GET', path: '/api/object', permission: 's3:GetObject', public: true, answer: calling(showObject) },
  { method: 'GET', path: '/api/download', permission: 's3:GetObject', answer: download },
  { method: 'PUT', path: '/api/upload', permission: 's3:PutObject', answer: upload },
  {
    method: 'POST',
    path: '/api/object/delete',
    permission: 's3:DeleteObject',
    answer: calling((store, input, limits) => store.delete(input.userBucket(), input.text('key'), limits)),
  },
  {
    method: 'POST',
    path: '/api/bucket/create',
    permission: 's3:CreateBucket',
    answer: calling((store, input, limits) => store.buckets.create(input.text('bucket'), limits)),
  },
  {
    method: 'POST',
    path: '/api/bucket/delete',
    permission: 's3:DeleteBucket',
    answer: calling((store, input, limits) => store.buckets.delete(input.text('bucket'), limits)),
  },
  { method: 'GET', path: '/api/versions', permission: 's3:ListBucketVersions', answer: calling(listVersions) },
  { method: 'POST', path: '/api/object/restore', permission: 's3:PutObject', answer: calling(restoreVersion) },
  { method: 'POST', path: '/api/object/share', permission: 's3:GetObject', answer: shareObject },
  // The cluster leaves out each setting that the user may not read.
  {
    method: 'GET',
    path: '/api/bucket',
    permission: 's3:GetBucketVersioning',
    answer: calling((store, input, limits) => store.buckets.get(input.text('bucket'), limits)),
  },
  {
    method: 'POST',
    path: '/api/bucket/versioning',
    permission: 's3:PutBucketVersioning',
    answer: calling(setVersioning),
  },
  {
    method: 'POST',
    path: '/api/bucket/encryption',
    permission: 's3:PutEncryptionConfiguration',
    answer: calling(setEncryption),
  },
]
