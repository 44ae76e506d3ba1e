/** Presigned links. They point to the gateway that the console was given, or else to one that the cluster knows. */

import * as nodeCrypto from 'node:crypto'
import { linkSeconds, presignUrl } from '../../core/s3/signature/presign.ts'
import { enteredSecret } from '../../model/access/rules.ts'
import type { Credentials } from '../../model/access/security.ts'
import { StoreError } from '../../model/errors.ts'
import type { WebAnswer } from '../../ports/web.ts'
import type { CallLimits } from '../../sdk/api/types.ts'
import type { SharedLink } from '../protocol.ts'
import { calling, type Context } from '../routes/route.ts'
import type { Sharing } from './protocol.ts'

function hostOf(endpoint: string): string {
  return URL.canParse(endpoint) ? new URL(endpoint).hostname : ''
}

export async function endpointOf(
  { request, caller, shared }: Context,
  limits: CallLimits,
): Promise<string | undefined> {
  // `checkCaller` has checked the header.
  const own = (request.headers['host'] ?? '').replace(/:\d+$/, '')
  const given = shared.gateway(request.headers['host'])?.endpoint
  // A wildcard address stands for the host at which the browser has reached the console.
  if (given !== undefined) return given.replace(/(?<=^https?:\/\/)(0\.0\.0\.0|\[::\])(?=[:/]|$)/, () => own)
  const publicUrl = await caller.store.admin.endpoint.url(limits)
  if (publicUrl !== '') return publicUrl
  const known = (await caller.store.admin.gateways.endpoints(limits)).filter((one) => /^https?:\/\//.test(one))
  // The browser surely reaches the console's host. A loopback address works only on the gateway's machine.
  const isRemote = (endpoint: string): boolean => !/^(localhost|127\.[\d.]+|\[::1\])$/.test(hostOf(endpoint))
  return known.find((one) => hostOf(one) === own) ?? known.find(isRemote) ?? known[0]
}

/** A session signs with its own key, so a link never gives more than its user has. */
function keyOf({ caller, shared: { login, gateway } }: Context): Credentials | undefined {
  return login === undefined ? gateway()?.credentials : caller.key?.credentials
}

export function showSharing(context: Context): WebAnswer | Promise<WebAnswer> {
  return calling(
    async (_store, _input, limits): Promise<Sharing> => ({
      isAvailable: (await endpointOf(context, limits)) !== undefined,
      needsKey: keyOf(context) === undefined,
    }),
  )(context)
}

export function shareObject(context: Context): WebAnswer | Promise<WebAnswer> {
  return calling(async (store, input, limits, caller): Promise<SharedLink> => {
    const [bucket, key, seconds] = [input.text('bucket'), input.text('key'), input.integer('seconds')]
    await store.head(bucket, key, limits)
    const endpoint = await endpointOf(context, limits)
    if (endpoint === undefined) throw new StoreError('USAGE', 'no S3 gateway is up: start one with "holdfast s3"')
    const credentials = keyOf(context) ?? {
      accessKeyId: input.text('accessKeyId').trim(),
      secretAccessKey: enteredSecret(input.text('secretAccessKey')),
    }
    const keyExpiresMs = caller.key && (caller.key.expiresMs ?? (await store.access.whoAmI(limits)).expiresMs)
    const nowMs = Date.now()
    const expiresSeconds = linkSeconds(seconds, nowMs, keyExpiresMs)
    const url = presignUrl(nodeCrypto, { endpoint, bucket, key, credentials, nowMs, expiresSeconds })
    return { url, expiresMs: nowMs + expiresSeconds * 1000 }
  })(context)
}
