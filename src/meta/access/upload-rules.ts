/** The rules of the calls on multipart uploads and on the parts of objects. The actions are those that S3 asks for. */

import { preparesObject } from '../../core/auth/decide.ts'
import type { Context } from '../../core/auth/request.ts'
import type { S3Action } from '../../model/access/actions.ts'
import { StoreError } from '../../model/errors.ts'
import { attributesToWire } from '../../wire/attributes.ts'
import type { holdfast } from '../../wire/messages.ts'
import { withholdRights } from '../replica/access-rules.ts'
import type { CallerScope } from './caller-scope.ts'
import { parseHandle } from './manifest-handles.ts'
import { creationContext, objectNeed, putNeeds, toSee, versionListNeeds } from './object-rules.ts'
import type { Need, Rights } from './rights.ts'
import { attributeContext } from './write-context.ts'

function onUpload(action: S3Action, upload: holdfast.v1.UploadName | null): Need {
  return objectNeed(action, upload?.bucket ?? '', upload?.key ?? '')
}

/** Only the first call states the encryption, so a policy that demands it must find it in the upload. */
function writeNeed(upload: holdfast.v1.UploadName | null, step: Context, nowMs: number, rights?: Rights): Need {
  const need = onUpload('s3:PutObject', upload)
  const encryption = upload && rights?.shared.encryptionOfUpload(upload.bucket, upload.key, upload.uploadId)
  return {
    ...need,
    context: encryption ? { ...attributeContext(attributesToWire({ encryption }), nowMs), ...step } : step,
  }
}

/** Only the handle of an opened object names a composite manifest. */
export function withManifest<Request extends { manifest: string }>(request: Request, scope: CallerScope): Request {
  if (parseHandle(request.manifest) === undefined) {
    throw new StoreError('PERMISSION_DENIED', 'the manifest id was not issued for an object: open the object again')
  }
  return Object.assign(request, { manifest: scope.manifestOf(request.manifest) })
}

export const uploadRules = {
  createUpload: {
    needs: (request: holdfast.v1.CreateUploadRequest, nowMs: number, rights?: Rights): Need[] =>
      putNeeds(request, request.attributes, nowMs, preparesObject, rights),
    request: (request: holdfast.v1.CreateUploadRequest, scope: CallerScope): holdfast.v1.CreateUploadRequest =>
      Object.assign(request, { commitId: scope.id(request.commitId, 'commit_id') }),
  },
  // The reply holds the key that a writer of parts needs.
  getUpload: {
    needs: (upload: holdfast.v1.UploadName, nowMs: number, rights?: Rights): Need[] => [
      writeNeed(upload, preparesObject, nowMs, rights),
    ],
  },
  listParts: {
    needs: ({ upload }: holdfast.v1.ListPartsRequest): Need[] => [onUpload('s3:ListMultipartUploadParts', upload)],
  },
  completeUpload: {
    needs: (
      { upload, ifAbsent, ifMatch, ifS3Match, imported }: holdfast.v1.CompleteUploadRequest,
      nowMs: number,
      rights?: Rights,
    ): Need[] => {
      const write = writeNeed(upload, creationContext({ ifAbsent, ifMatch, ifS3Match }), nowMs, rights)
      const needs: Need[] = imported ? [write, { ...write, action: 's3:ReplicateObject' }] : [write]
      return upload && (ifMatch || ifS3Match) ? [...needs, toSee(upload.bucket, upload.key)] : needs
    },
    request: (
      request: holdfast.v1.CompleteUploadRequest,
      scope: CallerScope,
      nowMs: number,
    ): holdfast.v1.CompleteUploadRequest => {
      const { upload, imported } = request
      if (upload && imported) withholdRights(upload, imported, null, { rights: scope.rights, nowMs })
      return request
    },
  },
  abortUpload: { needs: (upload: holdfast.v1.UploadName): Need[] => [onUpload('s3:AbortMultipartUpload', upload)] },
  listUploads: {
    needs: ({ bucket, prefix, delimiter, limit }: holdfast.v1.ListUploadsRequest): Need[] =>
      versionListNeeds({ bucket, prefix, delimiter, limit, after: '', afterVersionId: '' }).map((need) => ({
        ...need,
        action: 's3:ListBucketMultipartUploads',
      })),
  },
}
