/**
 * Serves or refuses MinIO's admin and metrics routes, which S3 would read as objects of a bucket named `minio`.
 * If that bucket exists, only MinIO's admin clients get these routes.
 */

import { readHead } from '../../../core/s3/request/head.ts'
import { isStoreError } from '../../../model/errors.ts'
import type { RawWebHandler, RawWebRequest } from '../../../ports/web.ts'
import type { MinioAdmin } from '../../minio-admin/service.ts'
import { answerOf, errorXml } from '../answers.ts'
import type { OtherApi } from '../server.ts'
import type { HealthParts } from './health.ts'
import { notImplemented } from './refusals.ts'

const route = /^\/minio\/(?:(admin|kms)\/v\d+\/|v2\/metrics\/|metrics\/v3|prometheus\/metrics)/
const adminClient = /madmin|minio-(py|java)/

/** For the steps of set-up scripts that have another form here. */
const advice: readonly (readonly [RegExp, string])[] = [
  [
    /^\/minio\/admin\/v3\/set-config-kv$/,
    'Give the server variables such as MINIO_NOTIFY_WEBHOOK_ENDPOINT instead: see "holdfast help minio-applications"',
  ],
  [
    /^\/minio\/admin\/v3\/service\?(.*&)?action=restart(&|$)/,
    'No change by mc needs a restart. Remove this step, or restart "holdfast server" on its machine',
  ],
  [
    /^\/minio\/kms\/v1\/key\/create\b/,
    'It has names for its master key instead. Declare one with "holdfast defaults set --kms-key NAME", or MINIO_KMS_SECRET_KEY',
  ],
]

function adviceFor(target: string): string {
  return advice.find(([pattern]) => pattern.test(target))?.[1] ?? 'Use the command "holdfast" or its console'
}

export type S3Handler = (request: RawWebRequest, api?: OtherApi) => ReturnType<RawWebHandler>

export function withMinioAdmin(
  s3: S3Handler,
  admin: Pick<MinioAdmin, 'apiFor'>,
  { store, site }: Pick<HealthParts, 'store' | 'site'>,
): RawWebHandler {
  const hasBucket = (): Promise<boolean> =>
    store.buckets.get('minio').then(Boolean, (error: unknown) => !isStoreError(error) || error.code !== 'NOT_FOUND')
  const answer = async (request: RawWebRequest, isAdmin: boolean): ReturnType<RawWebHandler> => {
    const { method, rawHeaders, from, isTls } = request
    const { headers, isVirtualHost } = readHead({ method, rawHeaders, from, isTls, target: '/' }, site)
    const isAdminClient = isAdmin && adminClient.test(headers['user-agent'] ?? '')
    if (!isAdminClient && (isVirtualHost || (await hasBucket()))) return s3(request)
    const api = admin.apiFor(method, request.target)
    if (api !== undefined) return s3(request, api)
    const refusal = isAdmin
      ? notImplemented("this part of MinIO's admin API", adviceFor(request.target))
      : notImplemented("MinIO's metrics", 'See "holdfast help monitoring"')
    return answerOf({ status: refusal.status, body: errorXml(refusal, { id: '' }) }, {})
  }
  return (request) => {
    const match = route.exec(request.target)
    return match === null ? s3(request) : answer(request, match[1] !== undefined)
  }
}
