/** Uploads and downloads. Both are streamed, and both stop when the browser disconnects or the session ends. */

import { StoreError } from '../../model/errors.ts'
import type { WebDownload, WebPage } from '../../ports/web.ts'
import type { StoredObject } from '../../sdk/api/types.ts'
import { attachmentHeaders, json } from '../answers.ts'
import type { Context } from './route.ts'
import { downloadClaimLimits } from '../../model/objects/claim-limits.ts'

/** Bounds the memory of all sessions' clients together. */
const transfersMax = 16
/** Leaves slots for other users. A browser makes no more connections than this. */
const userTransfersMax = 6

/** Takes a transfer slot until the request ends. Returns the signal for the transfer. */
export function beginTransfer({ request, caller, shared: { open } }: Context): AbortSignal {
  request.signal.throwIfAborted()
  caller.signal.throwIfAborted()
  const { name } = caller.rights
  const own = name === '' ? 0 : open.transfers.filter((user) => user === name).length
  if (open.transfers.length >= transfersMax || own >= userTransfersMax) {
    throw new StoreError('OVERLOADED', 'the console is running too many transfers: try again when one has ended')
  }
  open.transfers.push(name)
  const stopped = new AbortController()
  const stop = (): void => stopped.abort(caller.signal.reason ?? request.signal.reason)
  caller.signal.addEventListener('abort', stop)
  request.signal.addEventListener('abort', () => {
    open.transfers.splice(open.transfers.indexOf(name), 1)
    caller.signal.removeEventListener('abort', stop)
    stop()
  })
  return stopped.signal
}

/** An existing object is kept unless `replace` is set. */
export async function upload(context: Context): Promise<WebPage> {
  const { request, input, caller } = context
  const length = request.headers['content-length']
  const stored = await caller.store.put(input.userBucket(), input.text('key'), request.body.stream(), {
    size: length === undefined ? undefined : Number(length),
    contentType: request.headers['content-type'] || undefined,
    ifAbsent: !input.flag('replace'),
    signal: beginTransfer(context),
  })
  return json(stored)
}

export async function download(context: Context): Promise<WebDownload> {
  const { input, caller } = context
  const key = input.text('key')
  const signal = beginTransfer(context)
  const object = await caller.store.get(input.text('bucket'), key, {
    signal,
    versionId: input.optional('versionId') || undefined,
  })
  return sendObject(object, key, signal)
}

/** The object as an attachment. `signal` is that of `beginTransfer`. */
export async function sendObject(object: StoredObject, key: string, signal: AbortSignal): Promise<WebDownload> {
  // The buffers are not lent: after an abort, the socket may still be sending one that the client would reuse.
  const rest = object.stream({ idleMs: downloadClaimLimits.serverIdleMs })
  // Read before the headers are sent, so that an unreadable object gets an error status.
  const first = await rest.next()
  const release = (): void => {
    rest.return().catch(() => undefined)
  }
  signal.addEventListener('abort', release)
  if (signal.aborted) release()
  async function* pieces(): AsyncGenerator<Uint8Array, void, void> {
    if (first.done !== true) yield first.value
    yield* rest
  }
  const name = key.slice(key.lastIndexOf('/') + 1)
  return { status: 200, headers: attachmentHeaders(name), length: object.length, pieces: pieces() }
}
