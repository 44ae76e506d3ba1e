/** The Objects service (proto/holdfast/v1/gateway.proto). The store has the gateway's rights, so each call authorizes first. */

import { nativeTransport } from '../../core/auth/request.ts'
import { peerIpOf } from '../../model/address.ts'
import { asStoreError, isStoreError, StoreError } from '../../model/errors.ts'
import { checkBucketName, checkKey, keyBytesMax } from '../../model/names.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CallContext, Duplex, NetServer } from '../../ports/net.ts'
import type { ObjectHead, PageEntry } from '../../sdk/api/object-types.ts'
import type { Store } from '../../sdk/api/types.ts'
import type { holdfast } from '../../wire/messages.ts'
import { objectsMethods } from '../../wire/objects-methods.ts'
import type { GatewayAccess } from '../access/gateway-access.ts'
import type { S3Call } from '../s3/call.ts'
import {
  authorizedHead,
  authorizedObject,
  authorizeRemoval,
  type Lookup,
  type Reader,
} from '../s3/objects/shared/existing-object.ts'
import type { RequestLimits } from '../access/request-limits.ts'
import type { CallProgress, CallRecords } from './call-records.ts'
import { CallStream } from './call-stream.ts'
import { authenticate, errorForCaller } from './caller.ts'
import { downloadClaimLimits } from '../../model/objects/claim-limits.ts'

/** Below the 4 MiB that gRPC clients accept by default. */
const replyBytesMax = 1024 * 1024
const silenceMsDefault = 60_000

export interface ObjectsParts {
  readonly store: Store
  readonly access: GatewayAccess
  readonly clock: Clock
  readonly limits: RequestLimits
  readonly records: CallRecords
  readonly silenceMs?: number | undefined
}

type Call = Reader & Pick<S3Call, 'user' | 'bucket' | 'sourceIp' | 'signer'> & { readonly progress: CallProgress }
type Info = holdfast.v1.ObjectInfo.$Properties
type PutStream = CallStream<Info, holdfast.v1.PutObjectRequest>
type GetStream = CallStream<holdfast.v1.GetObjectReply.$Properties, holdfast.v1.GetObjectRequest>

/** The headers and the query are those of the same request in S3. Policies take their condition keys from them. */
interface Target {
  readonly bucket: string
  readonly key?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly query?: Readonly<Record<string, string>>
}

/** Authenticates the caller, and runs `work` for the target. */
type Serve = <T>(target: Target, work: (call: Call) => Promise<T>) => Promise<T>

function servingOf(
  { store, access, clock, limits }: ObjectsParts,
  context: CallContext,
  progress: CallProgress,
): Serve {
  return async ({ bucket: bucketName, key, headers = {}, query = {} }, work) => {
    // The names are not checked yet, and must not make a log line of any length.
    progress.bucket = bucketName.slice(0, keyBytesMax)
    progress.key = key?.slice(0, keyBytesMax) ?? ''
    const signer = await authenticate(access, context)
    progress.signer = signer
    checkBucketName(bucketName)
    if (key !== undefined) checkKey(key)
    const facts = { bucketName, key: key ?? '', headers, query: new Map(Object.entries(query)) }
    const transport = context.tls === undefined ? { isTls: false } : nativeTransport
    const connection = { ...transport, sourceIp: peerIpOf(context.peer), nowMs: clock.wallMs() }
    try {
      if (signer !== undefined) limits.admit(signer)
      return await work({
        ...access.authorizer({ signer, ...facts, ...connection }),
        store,
        sourceIp: connection.sourceIp,
        signer: signer && { accessKeyId: signer.accessKeyId, user: signer.user.name },
        signal: context.signal,
        progress,
      })
    } catch (error) {
      throw errorForCaller(error)
    }
  }
}

function invalid(message: string): StoreError {
  return new StoreError('INVALID_ARGUMENT', message, { outcome: 'definite' })
}

function infoOf(object: PageEntry & Partial<Pick<ObjectHead, 'versionId' | 'contentType' | 'metadata'>>): Info {
  const { key, size, etag, s3Etag, modifiedMs, versionId = '', contentType = '', metadata = {} } = object
  return { key, size, etag, s3Etag, modifiedMs, versionId, contentType, metadata }
}

function lookupOf(
  { bucket, key, versionId }: Pick<holdfast.v1.ObjectName, 'bucket' | 'key' | 'versionId'>,
  action: string,
): Lookup {
  return { bucket, key, versionId: versionId || undefined, action }
}

/** Throws instead of ending unless the caller has shown that the content is complete. The store checks `size`. */
async function* contentOf(
  stream: PutStream,
  first: holdfast.v1.PutObjectRequest,
  progress: CallProgress,
): AsyncGenerator<Uint8Array, void, void> {
  let { last } = first
  progress.receivedBytes += first.data.length
  yield first.data
  for (let next = await stream.read(); next !== undefined; next = await stream.read()) {
    if (last) throw invalid('a message follows the one with "last"')
    const { bucket, key, size, contentType, metadata, ifAbsent } = next
    if (bucket || key || size !== null || contentType || ifAbsent || Object.keys(metadata).length > 0) {
      throw invalid('only the first message of a put may have fields other than "data" and "last"')
    }
    last = next.last
    progress.receivedBytes += next.data.length
    yield next.data
  }
  if (!last && first.size === null)
    throw invalid('the put may be incomplete: set "size" in its first message, or "last" in its last')
}

async function put(serve: Serve, stream: PutStream, first: holdfast.v1.PutObjectRequest): Promise<void> {
  const { bucket, key, size, contentType, metadata, ifAbsent } = first
  const stored = await serve({ bucket, key, headers: ifAbsent ? { 'if-none-match': '*' } : {} }, async (call) => {
    await call.authorize({ action: objectsMethods.put.permission })
    const { owner, config } = await call.bucket()
    return call.store.put(bucket, key, contentOf(stream, first, call.progress), {
      size: size ?? undefined,
      contentType: contentType || undefined,
      metadata,
      ifAbsent,
      md5: true,
      // The caller decides how long its content takes, and the name may belong to another user's bucket by now.
      digests: () => call.authorize({ action: objectsMethods.put.permission }).then(() => ({})),
      owner: config.ownership === 'BucketOwnerEnforced' ? owner : call.user,
      writer: call.user?.number,
      sourceIp: call.sourceIp,
      signer: call.signer,
      signal: call.signal,
    })
  })
  await stream.write(infoOf({ ...stored, metadata }))
}

function get(serve: Serve, stream: GetStream, request: holdfast.v1.GetObjectRequest): Promise<void> {
  const { offset, length } = request
  return serve(request, async (call) => {
    const whole = await authorizedObject(call, lookupOf(request, objectsMethods.get.permission))
    if (offset > whole.size) throw invalid(`offset ${offset} is beyond the object's ${whole.size} bytes`)
    const end = length === 0 ? whole.size : Math.min(whole.size, offset + length)
    await stream.write({ info: infoOf(whole.head) })
    if (offset === end) return
    for await (const piece of whole.range(offset, end - 1).stream({ idleMs: downloadClaimLimits.serverIdleMs })) {
      for (let at = 0; at < piece.length; at += replyBytesMax)
        await stream.write({ data: piece.subarray(at, at + replyBytesMax) })
      call.progress.sentBytes += piece.length
    }
  })
}

function list(serve: Serve, request: holdfast.v1.ListPageRequest): Promise<holdfast.v1.ListPageReply.$Properties> {
  const { bucket, prefix, delimiter, after } = request
  const limit = request.limit || 1000
  return serve({ bucket, query: { prefix, delimiter, 'max-keys': String(limit) } }, async (call) => {
    await call.authorize({ action: objectsMethods.list.permission, effect: { listsKeys: true } })
    const page = await call.store.listPage(bucket, {
      prefix,
      delimiter: delimiter || undefined,
      after,
      limit,
      signal: call.signal,
    })
    return { objects: page.entries.map(infoOf), prefixes: [...page.prefixes], next: page.next?.after ?? '' }
  })
}

function remove(serve: Serve, name: holdfast.v1.ObjectName): Promise<holdfast.v1.DeleteObjectReply.$Properties> {
  const lookup = lookupOf(name, objectsMethods.delete.permission)
  return serve(name, async (call) => {
    await authorizeRemoval(call, lookup)
    const target = { key: lookup.key, versionId: lookup.versionId }
    const [outcome] = await call.store.remove(name.bucket, [target], {
      owner: call.user,
      sourceIp: call.sourceIp,
      signer: call.signer,
      signal: call.signal,
    })
    if (isStoreError(outcome)) throw outcome
    return { versionId: outcome?.versionId ?? '', deleteMarker: outcome?.deleteMarker === true }
  })
}

function stat(serve: Serve, name: holdfast.v1.ObjectName): Promise<Info> {
  return serve(name, async (call) => infoOf(await authorizedHead(call, lookupOf(name, objectsMethods.stat.permission))))
}

export function bindObjects(server: NetServer, parts: ObjectsParts): void {
  const recorded = <T>(rpc: string, context: CallContext, work: (serve: Serve) => Promise<T>): Promise<T> =>
    parts.records.during(rpc, context, (progress) => work(servingOf(parts, context, progress)))
  const streaming =
    <Out, In>(rpc: string, handle: (serve: Serve, stream: CallStream<Out, In>, first: In) => Promise<void>) =>
    (duplex: Duplex<Out, In>, context: CallContext): void => {
      const stream = new CallStream(duplex, parts.clock, parts.silenceMs ?? silenceMsDefault)
      const run = async (serve: Serve): Promise<void> => {
        const first = await stream.read()
        if (first === undefined) throw invalid('the call has no message')
        await handle(serve, stream, first)
        // The stream closes only when its end has been read.
        if ((await stream.read()) !== undefined) throw invalid('the call has more than one request')
        duplex.end()
      }
      recorded(rpc, context, run).catch((error: unknown) => duplex.destroy(asStoreError(error, 'serve a call')))
    }
  server.stream(objectsMethods.put, streaming('Put', put))
  server.stream(objectsMethods.get, streaming('Get', get))
  server.unary(objectsMethods.stat, (name, context) => recorded('Stat', context, (serve) => stat(serve, name)))
  server.unary(objectsMethods.list, (request, context) => recorded('List', context, (serve) => list(serve, request)))
  server.unary(objectsMethods.delete, (name, context) => recorded('Delete', context, (serve) => remove(serve, name)))
}
