/** Reads what a MinIO server restricts beyond the settings that S3 shows: the origins of browsers, and a bucket's quota. */

import { fromUtf8 } from '../../base/bytes.ts'
import type { MinioLimits } from '../../core/migration/settings.ts'
import type { S3Call } from '../../core/s3/client/request.ts'
import { isStoreError } from '../../model/errors.ts'
import { minioOriginsOf, minioOriginsVariable } from '../../model/objects/origins.ts'
import { type CallOptions, readBody, type S3Connection } from './connection.ts'

/** No list names these, so only a store that allows every origin allows both. They are sent as a header, never called. */
const strangers = ['https://origin-check.invalid', 'http://origin-check.invalid']
/** As many as a CORS rule holds. */
const originsMax = 100

interface ServerInfo {
  readonly servers?: readonly ({ readonly minio_env_vars?: Readonly<Record<string, unknown>> } | null)[]
}

/** Undefined if the key lacks the right, or a proxy withholds the route. */
function adminDocument<T>(
  connection: S3Connection,
  call: Pick<S3Call, 'key' | 'query'>,
  options: CallOptions,
  read: (document: never) => T,
): Promise<T | undefined> {
  return connection
    .send({ method: 'GET', bucket: 'minio', ...call }, options, async (response) =>
      read(JSON.parse(fromUtf8(await readBody(response)) ?? '') as never),
    )
    .catch((error: unknown) => {
      if (options.signal.aborted) throw error
      return undefined
    })
}

function patternsOf({ servers = [] }: ServerInfo): string[] {
  const values = servers.map((server) => server?.minio_env_vars?.[minioOriginsVariable])
  return minioOriginsOf(values.find((value) => typeof value === 'string')) ?? []
}

/** Throws if the store is unavailable, because that does not mean "no origin". */
export async function minioLimits(
  connection: S3Connection,
  bucket: string,
  prefix: string,
  options: CallOptions,
): Promise<MinioLimits> {
  const query = { 'list-type': 2, prefix: prefix || undefined, 'max-keys': 1 }
  const allows = (origin: string): Promise<boolean> =>
    connection
      .send({ method: 'GET', bucket, query, headers: { origin } }, options, (response) => {
        response.discard()
        return [origin, '*'].includes(response.headers['access-control-allow-origin'] ?? '')
      })
      .catch((error: unknown) => {
        if (!isStoreError(error) || error.retryable || options.signal.aborted) throw error
        return false
      })
  const quotaBytes = await adminDocument(
    connection,
    { key: 'admin/v3/get-bucket-quota', query: { bucket } },
    options,
    ({ size, quota }: Record<string, unknown>) => [size, quota].map(Number).find((bytes) => bytes > 0),
  )
  if ((await Promise.all(strangers.map(allows))).every(Boolean)) return { origins: 'all', quotaBytes }
  const named = (await adminDocument(connection, { key: 'admin/v3/info' }, options, patternsOf)) ?? []
  const origins: string[] = []
  // A proxy in front of MinIO may allow less.
  for (const pattern of named.slice(0, originsMax)) {
    if (/^[!-~]+$/.test(pattern) && (await allows(pattern.replaceAll(/[*?]/g, 'a')))) origins.push(pattern)
  }
  return { origins, quotaBytes }
}
