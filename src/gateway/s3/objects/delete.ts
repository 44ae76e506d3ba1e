/** DeleteObject and DeleteObjects. */

import { S3Error } from '../../../core/s3/errors.ts'
import { deleteConditions, deleteListOf, type DeleteTarget } from '../../../core/s3/objects/delete-list.ts'
import { asksToBypass } from '../../../core/s3/objects/lock.ts'
import { element, root, type Xml } from '../../../core/s3/xml.ts'
import { isStoreError, type StoreError } from '../../../model/errors.ts'
import type { Removed } from '../../../sdk/api/object-types.ts'
import type { S3Call, S3Response } from '../call.ts'
import { asS3Error } from '../store-errors.ts'
import { authorizeRemoval, headIfPresent, intentOf, versionNameOf } from './shared/existing-object.ts'
import { storedKey } from './shared/stored-key.ts'

type Outcome = Removed | StoreError | S3Error

/** Returns whether the delete may bypass a governance retention. Without that right, it can still remove other versions. */
async function authorizeDelete(call: S3Call, target: DeleteTarget): Promise<boolean> {
  const { key, versionId, ifMatch = '*', ifSize, ifModifiedMs } = target
  const name = { bucket: call.bucketName, key, versionId }
  // A batch ignores the request's If-Match: each target has its own.
  await authorizeRemoval(call, name, call.method === 'POST' ? { 's3:if-match': target.ifMatch } : {})
  // The outcome of a condition tells the caller about the object, so it needs the right to read.
  const head = ifMatch === '*' && (ifSize ?? ifModifiedMs) === undefined ? undefined : await headIfPresent(call, name)
  const effect = { partOf: { action: 's3:DeleteObject' } }
  if (head !== undefined) await call.authorize(intentOf({ ...name, action: 's3:GetObject', effect }, head))
  return asksToBypass(call.headers) && call.allows(intentOf({ ...name, action: 's3:BypassGovernanceRetention' }))
}

/** The targets are authorized together, so that refusals share one reload of the caller's rights. */
export async function removeAll(
  call: S3Call,
  targets: readonly DeleteTarget[],
): Promise<Map<DeleteTarget, Outcome | undefined>> {
  const outcomes = new Map<DeleteTarget, Outcome | undefined>()
  const bypasses = await Promise.all(
    targets.map((target) =>
      authorizeDelete(call, target).catch((error: unknown) => {
        const refusal = asS3Error(error)
        if (refusal.status >= 500) throw error
        outcomes.set(target, refusal)
      }),
    ),
  )
  for (const bypassGovernance of [false, true]) {
    const group = targets.filter((_, at) => bypasses[at] === bypassGovernance)
    if (group.length === 0) continue
    const options = {
      bypassGovernance,
      owner: call.user,
      sourceIp: call.sourceIp,
      signer: call.signer,
      signal: call.signal,
    }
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
  const options = {
    bypassGovernance: await authorizeDelete(call, target),
    owner: call.user,
    sourceIp: call.sourceIp,
    signer: call.signer,
    signal: call.signal,
  }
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
  const { config } = await call.bucket()
  const { targets: sent, isQuiet } = deleteListOf(await call.payload.xml('Delete'))
  const invalid = new Map<DeleteTarget, S3Error>()
  const targets = sent.map((target) => {
    try {
      return { ...target, key: storedKey(config, target.key) }
    } catch (error) {
      invalid.set(target, asS3Error(error))
      return target
    }
  })
  const outcomes = await removeAll(
    call,
    targets.filter((target) => !invalid.has(target)),
  )
  return {
    body: root(
      'DeleteResult',
      targets.map((target) => outcomeXml(target, invalid.get(target) ?? outcomes.get(target), isQuiet)),
    ),
  }
}
