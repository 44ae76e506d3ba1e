/** `mc admin kms key status`. A name stands for the master key (docs/operating/buckets.md). */

import { checkKmsId, defaultKmsName, isDeclared, undeclaredMessage } from '../../model/objects/kms.ts'
import type { S3Response } from '../s3/call.ts'
import { jsonResponse, refuse } from './errors.ts'
import type { AdminRequest, Routes } from './request.ts'

/** `mc` exits with 0 for an answer that describes a fault, so a fault is an error. */
async function describeKey(request: AdminRequest): Promise<S3Response> {
  const keyId = request.parameter('key-id') || defaultKmsName
  checkKmsId(keyId)
  const { kmsKeys } = await request.cluster.call('getDefaults', {})
  if (!isDeclared(keyId, kmsKeys)) refuse('kms:KeyNotFound', undeclaredMessage(keyId))
  const { check } = await request.cluster.call('getMasterKeyStatus', {})
  if (check === '') refuse('NotImplemented', 'The cluster has recorded no master key. See "holdfast help buckets".')
  return jsonResponse({ 'key-id': keyId })
}

export const kmsRoutes: Routes = {
  'GET /minio/kms/v1/key/status': {
    name: 'KMSKeyStatus',
    needs: ['holdfast:Monitor'],
    attempt: () => ({ getDefaults: {} }),
    run: describeKey,
  },
}
