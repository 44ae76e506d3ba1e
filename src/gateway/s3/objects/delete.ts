/** DeleteObject and DeleteObjects. */

import { S3Error } from '../../../core/s3/errors.ts'
import { deleteConditions, deleteListOf, type DeleteTarget } from '../../../core/s3/objects/delete-list.ts'
import { asksToBypass } from '../../../core/s3/objects/lock.ts'
import { element, root, type Xml } from '../../../core/s3/xml.ts'
import { isStoreError, type StoreError } from '../../../model/errors.ts'
import type { Removed } from '../../../sdk/api/object-types.ts'
import type { S3Call, S3Response } from '../call.ts'
import { asS3Error } from '../store-errors.ts'
import { headIfPresent, intentOf, versionNameOf } from './shared/existing-object.ts'

type Outcome = Removed | StoreError | S3Error

/** Returns whether the delete may bypass a governance retention. Without that right, it can still remove other versions. */
async function authorizeDelete(call: S3Call, { key, versionId, ifMatch }: DeleteTarget): Promise<boolean> {
  const name = { bucket: call.bucketName, key, versionId }
  await call.authorize(intentOf({ ...name, action: 's3:DeleteObject' }))
  // The outcome tells the caller about the ETag, so S3 asks for the right to read.
  const head = ifMatch === undefined || ifMatch === '*' ? undefined : await headIfPresent(call, name)
  if (head !== undefined) await call.authorize(intentOf({ ...name, action: 's3:GetObject' }, head))
  return asksToBypass(call.headers) && call.allows(intentOf({ ...name, action: 's3:BypassGovernanceRetention' }))
}

/** One outcome for each target, in order. */
async function removeAll(
  call: S3Call,
  targets: readonly DeleteTarget[],
): Promise<Map<DeleteTarget, Outcome | undefined>> {
  const outcomes = new Map<DeleteTarget, Outcome | undefined>(targets.map((target) => [target, undefined]))
  const plain: DeleteTarget[] = []
  const bypassing: DeleteTarget[] = []
  for (const target of targets) {
    try {
      const group = (await authorizeDelete(call, target)) ? bypassing : plain
      group.push(target)
    } catch (error) {
      if (!(error instanceof S3Error && error.code === 'AccessDenied')) throw error
      outcomes.set(target, error)
    }
  }
  for (const group of [plain, bypassing].filter(({ length }) => length > 0)) {
    const options = { bypassGovernance: group === bypassing, owner: call.user, signal: call.signal }
    const results = await call.store.remove(call.bucketName, group, options)
    for (const [at, target] of group.entries()) outcomes.set(target, results[at])
  }
  return outcomes
}

export async function deleteObject(call: S3Call): Promise<S3Response> {
  const { headers } = call
  const { key, versionId } = versionNameOf(call)
  const conditions = deleteConditions(
    headers['if-match'],
    headers['x-amz-if-match-size'],
    headers['x-amz-if-match-last-modified-time'],
  )
  const target = { key, versionId, ...conditions }
  const options = { bypassGovernance: await authorizeDelete(call, target), owner: call.user, signal: call.signal }
  const [outcome] = await call.store.remove(call.bucketName, [target], options)
  if (isStoreError(outcome)) throw outcome
  return {
    status: 204,
    headers: {
      'x-amz-version-id': outcome?.versionId,
      'x-amz-delete-marker': outcome?.deleteMarker ? 'true' : undefined,
    },
  }
}

function outcomeXml({ key, versionId }: DeleteTarget, outcome: Outcome | undefined, isQuiet: boolean): Xml | undefined {
  const name = [element('Key', key), element('VersionId', versionId)]
  if (outcome instanceof Error) {
    const { code, message } = asS3Error(outcome)
    return element('Error', [...name, element('Code', code), element('Message', message)])
  }
  const marker = outcome?.deleteMarker
    ? [element('DeleteMarker', true), element('DeleteMarkerVersionId', outcome.versionId)]
    : []
  return isQuiet ? undefined : element('Deleted', [...name, ...marker])
}

export async function deleteObjects(call: S3Call): Promise<S3Response> {
  // Rights depend on the keys, so only the bucket can be checked before the body is read.
  await call.bucket()
  const { targets, isQuiet } = deleteListOf(await call.payload.xml('Delete'))
  const outcomes = await removeAll(call, targets)
  return {
    body: root(
      'DeleteResult',
      targets.map((target) => outcomeXml(target, outcomes.get(target), isQuiet)),
    ),
  }
}
