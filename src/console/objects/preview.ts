/**
 * Previews of objects. The first bytes decide what an object is, never its name or its stored type.
 *
 * Invariant: the browser gets either a raster image with the type that its signature proves, or text inside JSON. HTML,
 * SVG and PDF therefore never reach it as documents.
 */

import { showBytes } from '../../cli/format.ts'
import { StoreError } from '../../model/errors.ts'
import type { WebDownload } from '../../ports/web.ts'
import type { CallLimits, Store, StoredVersion } from '../../sdk/api/types.ts'
import type { Input } from '../routes/input.ts'
import type { Context } from '../routes/route.ts'
import { beginTransfer, sendObject } from '../routes/transfers.ts'
import type { Preview } from './protocol.ts'

const textBytesMax = 128 * 1024
const imageBytesMax = 16 * 2 ** 20
const signatureBytes = 16

/** Matched against the first bytes as hex digits. */
const signatures = [
  ['image/png', /^89504e470d0a1a0a/],
  ['image/jpeg', /^ffd8ff/],
  ['image/gif', /^474946383[79]61/],
  ['image/webp', /^52494646.{8}57454250/],
  ['image/avif', /^.{8}6674797061766966/],
] as const

function imageTypeOf(start: Uint8Array): string | undefined {
  const digits = Buffer.from(start.subarray(0, signatureBytes)).toString('hex')
  return signatures.find(([, pattern]) => pattern.test(digits))?.[0]
}

async function startOf(object: StoredVersion, bytesMax: number): Promise<Uint8Array> {
  return object.length === 0 ? new Uint8Array() : object.range(0, Math.min(object.length, bytesMax) - 1).bytes()
}

/** Undefined unless the bytes are UTF-8 text. A character that the limit has cut is left out. */
function textOf(start: Uint8Array, isPartial: boolean): string | undefined {
  try {
    return start.includes(0)
      ? undefined
      : new TextDecoder('utf-8', { fatal: true }).decode(start, { stream: isPartial })
  } catch {
    return undefined
  }
}

export async function showPreview(store: Store, input: Input, limits: CallLimits): Promise<Preview> {
  const object = await store.get(input.text('bucket'), input.text('key'), limits)
  if (object.length === 0) return { kind: 'none', reason: 'The object is empty.' }
  const start = await startOf(object, textBytesMax)
  if (imageTypeOf(start) !== undefined) {
    if (object.length <= imageBytesMax) return { kind: 'image' }
    return { kind: 'none', reason: `An image of more than ${showBytes(imageBytesMax)} has no preview.` }
  }
  const isPartial = start.length < object.length
  const text = textOf(start, isPartial)
  if (text !== undefined) return { kind: 'text', text, shownBytes: start.length, isPartial }
  return { kind: 'none', reason: 'Only UTF-8 text and PNG, JPEG, GIF, WebP and AVIF images have a preview.' }
}

/** It stays a sandboxed attachment, which an `img` element shows all the same. */
export async function sendImage(context: Context): Promise<WebDownload> {
  const { input, caller } = context
  const key = input.text('key')
  const signal = beginTransfer(context)
  const object = await caller.store.get(input.text('bucket'), key, { signal })
  const type = object.length > imageBytesMax ? undefined : imageTypeOf(await startOf(object, signatureBytes))
  if (type === undefined) throw new StoreError('INVALID_ARGUMENT', 'the object is not an image that has a preview')
  const answer = await sendObject(object, key, signal)
  return { ...answer, headers: { ...answer.headers, 'content-type': type } }
}
