/** The versions of an object, presigned links, and the settings of a bucket. */

import * as nodeCrypto from 'node:crypto'
import { presignUrl } from '../../core/s3/signature/presign.ts'
import { StoreError } from '../../model/errors.ts'
import type { WebAnswer } from '../../ports/web.ts'
import type { CallLimits, Store } from '../../sdk/api/types.ts'
import type { SharedLink, VersionsPage } from '../protocol.ts'
import type { Input } from './input.ts'
import { calling, type Context } from './route.ts'

const versionsMax = 100

/** The key sorts before all longer keys that begin with it, so its versions come first. */
export async function listVersions(store: Store, input: Input, limits: CallLimits): Promise<VersionsPage> {
  const [bucket, key, after] = [input.text('bucket'), input.text('key'), input.optional('after')]
  const from = after === '' ? {} : { after: key, afterVersionId: after }
  const page = await store.listVersions(bucket, { ...limits, prefix: key, limit: versionsMax + 1, ...from })
  const versions = page.entries.filter((entry) => entry.key === key)
  return { versions: versions.slice(0, versionsMax), more: versions.length > versionsMax }
}

export function restoreVersion(store: Store, input: Input, limits: CallLimits): Promise<unknown> {
  const name = { bucket: input.userBucket(), key: input.text('key') }
  return store.copy({ ...name, versionId: input.text('versionId') }, name, limits)
}

/** A wildcard address stands for the host at which the browser has reached the console. `checkCaller` has checked it. */
function withBrowsersHost(endpoint: string, hostHeader: string): string {
  return endpoint.replace(/(?<=^https?:\/\/)(0\.0\.0\.0|\[::\])(?=[:/]|$)/, () => hostHeader.replace(/:\d+$/, ''))
}

/** A session signs with its own key, so a link never gives more than its user has. */
export function shareObject(context: Context): WebAnswer | Promise<WebAnswer> {
  const { login, gateway: findGateway } = context.shared
  return calling(async (store, input, limits, caller): Promise<SharedLink> => {
    const [bucket, key, seconds] = [input.text('bucket'), input.text('key'), input.integer('seconds')]
    await store.head(bucket, key, limits)
    const gateway = findGateway()
    const credentials = login === undefined ? gateway?.credentials : caller.key?.credentials
    if (gateway === undefined || credentials === undefined) {
      throw new StoreError('USAGE', 'this console knows no S3 gateway, or no key to sign with: use "holdfast share"')
    }
    const nowMs = Date.now()
    // A link ends with the temporary key that signed it.
    const leftMs = (caller.key?.expiresMs ?? Number.POSITIVE_INFINITY) - nowMs
    const expiresSeconds = Math.min(seconds, Math.max(1, Math.floor(leftMs / 1000)))
    const endpoint = withBrowsersHost(gateway.endpoint, context.request.headers['host'] ?? '')
    const url = presignUrl(nodeCrypto, { endpoint, bucket, key, credentials, nowMs, expiresSeconds })
    return { url, expiresMs: nowMs + expiresSeconds * 1000 }
  })(context)
}

export function setVersioning(store: Store, input: Input, limits: CallLimits): Promise<unknown> {
  const versioning = input.oneOf('state', ['on', 'suspended']) === 'on' ? 'Enabled' : 'Suspended'
  return store.buckets.configure(input.text('bucket'), { versioning }, limits)
}

export function setEncryption(store: Store, input: Input, limits: CallLimits): Promise<unknown> {
  const encryption = input.oneOf('state', ['on', 'off']) === 'on' ? 'cluster' : null
  return store.buckets.configure(input.text('bucket'), { encryption }, limits)
}
